/**
 * With `SO_REUSEPORT` every process of `--processes` listens on the same port and accepts for itself. The system would let a second broker of
 * the same user listen there too, and give it a part of the clients. So before the first process listens on a port, the parent checks that
 * no other program does.
 */
import type { Worker } from "node:cluster"
import { createServer } from "node:net"
import process from "node:process"
import * as Effect from "effect/Effect"

interface PortClaim {
  readonly type: "port-claim"
  readonly host: string
  readonly port: number
  /** Set in the answer. */
  readonly isGranted?: boolean
}

const isClaim = (message: unknown): message is PortClaim => (message as Partial<PortClaim> | null)?.type === "port-claim"

/** On other systems the parent accepts all connections, and hands them to the processes. */
export const canReusePorts = process.platform === "linux"

const isFree = ({ host, port }: PortClaim): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy()).once("error", () => resolve(false))
    server.listen({ host, port }, () => server.close(() => resolve(true)))
  })

/** In the parent. The result answers the claims of one process; all processes get the same answer for the same address. */
export const portClaims = (): ((worker: Pick<Worker, "on" | "send">) => void) => {
  const answersByAddress = new Map<string, Promise<boolean>>()
  return (worker) =>
    void worker.on("message", (message) => {
      if (!isClaim(message)) return
      const address = `${message.host}:${message.port}`
      const answer = answersByAddress.get(address) ?? isFree(message)
      answersByAddress.set(address, answer)
      // Sending fails if the process has just ended. It asks again after its restart.
      void answer.then((isGranted) => worker.send({ ...message, isGranted }, () => {}))
    })
}

/** In a process. */
export const claimPort = (host: string, port: number): Effect.Effect<boolean> =>
  Effect.callback<boolean>((resume) => {
    const onMessage = (message: unknown) => {
      if (!isClaim(message) || message.host !== host || message.port !== port) return
      process.off("message", onMessage)
      resume(Effect.succeed(message.isGranted === true))
    }
    process.on("message", onMessage)
    process.send?.({ type: "port-claim", host, port } satisfies PortClaim)
    return Effect.sync(() => void process.off("message", onMessage))
  })
