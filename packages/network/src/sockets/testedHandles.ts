/**
 * Decides once for each process whether Node's TCP handles may be used: only on Linux, and only after an exchange over loopback
 * has worked. The handles are internal to Node, so that exchange guards against a release that changes them.
 */
import { Buffer } from "node:buffer"
import { type AddressInfo, connect, createServer } from "node:net"
import process from "node:process"
import { type TcpHandle, TcpHandles } from "./TcpHandles.js"

const selfTestMsMax = 5000
const fillerChunkBytes = 64 * 1024
const fillerBytesMax = 32 * 1024 * 1024
const host = "127.0.0.1"

/** The bytes that follow a greeting to fill the system's buffers. */
interface Filler {
  unreadBytes: number
}

/** Writes until a write stays pending, which takes a few megabytes. A system with larger buffers than the limit takes all of them. */
const fill = (handles: TcpHandles, handle: TcpHandle, filler: Filler) => {
  const bytes = Buffer.alloc(fillerChunkBytes)
  let outcome: ReturnType<TcpHandles["write"]> = "taken"
  for (; outcome === "taken" && filler.unreadBytes < fillerBytesMax; filler.unreadBytes += bytes.length)
    outcome = handles.write(handle, bytes)
  return outcome
}

/** Writes a greeting and ends the output. Resolves once the handle is closed, with whether the same greeting has arrived. */
const greet = (handles: TcpHandles, handle: TcpHandle, filler: Filler, fills: boolean): Promise<boolean> =>
  new Promise((resolve) => {
    let [received, endedCount, isPending] = ["", 0, false]
    const onEnded = () => void (++endedCount === 2 && handles.close(handle))
    handles.own(handle, {
      onRead: (chunk) => {
        const greeting = chunk.subarray(0, "abc".length - received.length)
        received += greeting.toString()
        filler.unreadBytes -= chunk.length - greeting.length
      },
      onReadEnd: onEnded,
      onShutDown: onEnded,
      onWritten: () => {
        if (!isPending || !handles.shutDown(handle)) resolve(false)
        isPending = false
      },
      onFailed: () => resolve(false),
      onClosed: () => resolve(received === "abc")
    })
    const hasGreeted =
      handles.addressesOf(handle).every(({ address }) => address === host) &&
      handles.write(handle, Buffer.from("a")) === "taken" &&
      handles.write(handle, Buffer.from("c"), Buffer.from("b")) === "taken"
    if (!hasGreeted) return resolve(false)
    const outcome = fills ? fill(handles, handle, filler) : "taken"
    isPending = outcome === "pending"
    const hasBegun = (isPending || (outcome === "taken" && handles.shutDown(handle))) && handles.setReading(handle, true)
    if (!hasBegun) resolve(false)
  })

/** Greets between an accepted handle and a dialled one. The dialled one also completes a pending write. */
export const passesSelfTest = (handles: TcpHandles): Promise<boolean> => {
  const undo: Array<() => void> = []
  return new Promise<boolean>((resolve) => {
    let passedCount = 0
    const filler: Filler = { unreadBytes: 0 }
    const fail = () => resolve(false)
    const guarded = (step: () => void) => () => {
      try {
        step()
      } catch {
        fail()
      }
    }
    const test = (handle: TcpHandle, fills = false) => {
      undo.push(guarded(() => handles.close(handle)))
      greet(handles, handle, filler, fills).then(
        (hasPassed) => (hasPassed ? ++passedCount === 2 && resolve(filler.unreadBytes === 0) : fail()),
        fail
      )
    }
    const dial = () => {
      handles.accept(server, 60, test)
      const { port } = server.address() as AddressInfo
      const socket = connect({ host, port, allowHalfOpen: true }).on("error", fail)
      socket.on(
        "connect",
        guarded(() => test(handles.detach(socket), true))
      )
      undo.push(() => socket.destroy())
    }
    const server = createServer((unexpected) => unexpected.destroy()).on("error", fail)
    const timer = setTimeout(fail, selfTestMsMax)
    undo.push(
      () => clearTimeout(timer),
      () => server.close()
    )
    server.listen({ host, port: 0, exclusive: true }, guarded(dial))
  }).finally(() => {
    for (const step of undo) step()
  })
}

const decide = async (): Promise<TcpHandles | undefined> => {
  // With this option, Node would warn of the binding, or end the process.
  const options = [process.env["NODE_OPTIONS"], ...process.execArgv].join(" ")
  const warns = /--pending[-_]deprecation/.test(options) || process.env["NODE_PENDING_DEPRECATION"] === "1"
  if (warns || process.platform !== "linux") return undefined
  const handles = new TcpHandles()
  return (await passesSelfTest(handles)) ? handles : undefined
}

let decision: Promise<TcpHandles | undefined> | undefined

export const testedHandles = (): Promise<TcpHandles | undefined> => (decision ??= decide().catch(() => undefined))
