/**
 * `effectmq start --processes N`: this process starts the others. Each of them runs the same command line and knows by its environment which
 * part it has (`ProcessPart`).
 *
 * They accept connections themselves on Linux (`PortClaims`). Otherwise this process holds the shared ports and hands each
 * new connection to one of them, in turn. Letting them accept from one socket would be cheaper, but gives a few of them most of the clients.
 *
 * One that is killed is started again, and its clients come back to the others meanwhile. One that ends by itself as it starts ends all.
 * One that has retired is not started again.
 */
import cluster, { type Worker } from "node:cluster"
import { randomBytes } from "node:crypto"
import { createServer } from "node:net"
import process from "node:process"
import type { ProcessPart } from "@effectmq/server/processes/ProcessPart"
import type { ProcessPlan } from "@effectmq/server/retirement/planProcesses"
import { machineBytes } from "@effectmq/runtime/memory/machineBytes"
import * as Effect from "effect/Effect"
import { type CliFailure, failed } from "../CliFailure.js"
import { startVariables, sharedExecArgv } from "../launcher/heapFlag.js"
import { isWindows } from "../launcher/lifeline.js"
import { stopChildren } from "./stopChildren.js"
import { portClaims } from "./PortClaims.js"
import { restoredMessage } from "./ProcessMessages.js"
import { closeStrandedSockets } from "./StrandedSockets.js"

/** No key of the configuration, as those with the prefix of the broker are. */
const variable = "PROCESS_OF_EFFECTMQ"

/** undefined in a process that nobody made a part of others. */
export const ownPart = (): ProcessPart | undefined => {
  const text = cluster.isWorker ? process.env[variable] : undefined
  return text === undefined ? undefined : (JSON.parse(text) as ProcessPart)
}

const freePort = (): Promise<number> =>
  new Promise((resolve, reject) => {
    const server = createServer().once("error", reject)
    server.listen({ port: 0, host: "127.0.0.1" }, () => {
      const address = server.address()
      server.close(() => resolve(typeof address === "object" && address !== null ? address.port : 0))
    })
  })

const againMs = 1_000
/** A process that fails within this time could not start. It includes the longest warm-up. */
const startMsMax = 20_000
/** How long they may take to stop, beyond the wait for their shard groups. */
const stopMarginMs = 10_000
const stopMsMin = 30_000

/** Runs them until it is interrupted, or one of them cannot start. */
export const runProcesses = (
  { count, lastingCount }: ProcessPlan,
  hasFolder: (index: number) => boolean,
  stopTimeoutMs: number
): Effect.Effect<never, CliFailure> =>
  Effect.gen(function* () {
    const secret = randomBytes(32).toString("hex")
    const reservedPorts = new Set<number>()
    while (reservedPorts.size < count - 1) reservedPorts.add(yield* Effect.promise(freePort))
    const parts = [0, ...reservedPorts].map(
      (rpcPort, at): ProcessPart => ({ index: at + 1, lastingCount, rpcPort, reservedPorts: [...reservedPorts], secret })
    )
    const workers = new Map<number, Worker>()
    const restored = new Set<number>()
    const answerPortClaims = portClaims()
    const { envelopeRelay } = yield* Effect.promise(() => import("@effectmq/server/processes/ProcessChannels"))
    const relayEnvelopes = envelopeRelay(workers)
    let hasServed = false
    let isStopping = false
    // Sending fails for one that has just ended. It asks again after its restart.
    const tellAll = (message: string) => {
      for (const worker of workers.values()) worker.send(message, () => {})
    }
    const passOn = () => {
      for (const worker of workers.values()) worker.process.kill("SIGHUP")
    }
    yield* Effect.acquireRelease(
      Effect.sync(() => {
        cluster.schedulingPolicy = cluster.SCHED_RR
        cluster.setupPrimary({ execArgv: sharedExecArgv(process.execArgv, process.env.NODE_OPTIONS ?? "", lastingCount) })
        if (!isWindows) process.on("SIGHUP", passOn)
      }),
      () =>
        Effect.sync(() => {
          isStopping = true
          process.off("SIGHUP", passOn)
        }).pipe(
          Effect.andThen(
            Effect.suspend(() =>
              stopChildren(
                Array.from(workers, ([index, worker]) => [`process ${index}`, worker.process]),
                Math.max(stopMsMin, stopTimeoutMs + stopMarginMs)
              )
            )
          )
        )
    )
    return yield* Effect.callback<never, CliFailure>((resume) => {
      const begin = (part: ProcessPart): void => {
        if (isStopping) return
        const beganMs = performance.now()
        const worker = cluster.fork({
          ...startVariables(process.env, machineBytes() / lastingCount),
          [variable]: JSON.stringify(part)
        })
        workers.set(part.index, worker)
        closeStrandedSockets(worker)
        answerPortClaims(worker)
        relayEnvelopes(worker)
        // Handing a socket to one that has just died fails. That must not end this process, and with it all others.
        worker.on("error", (error: NodeJS.ErrnoException) => {
          if (error.code !== "EPIPE" && error.code !== "ECONNRESET") throw error
        })
        worker.on("message", (message) => {
          if (message !== restoredMessage) return
          restored.add(part.index)
          if (restored.size < workers.size) return
          hasServed = true
          tellAll(restoredMessage)
        })
        worker.once("exit", (code, signal) => {
          if (isStopping) return
          const how = signal === null || signal === "" ? `ended (exit code ${code})` : `was killed (${signal})`
          const isAwaited = restored.size > 0 && !hasServed
          restored.delete(part.index)
          if (code === 0 && part.index > lastingCount && !hasFolder(part.index)) {
            workers.delete(part.index)
            if (restored.size === workers.size) tellAll(restoredMessage)
            return
          }
          if ((isAwaited || performance.now() - beganMs < startMsMax) && code !== null && code !== 0) {
            return resume(Effect.fail(failed(`process ${part.index} of ${count} ${how}; the others are stopped`)))
          }
          process.stderr.write(`process ${part.index} of ${count} ${how}; restarting it\n`)

          setTimeout(() => begin(part), againMs)
        })
      }
      for (const part of parts) begin(part)
    })
  }).pipe(Effect.scoped)
