/**
 * Decides once for each process whether Node's TCP handles may be used: only on a system and a version of Node that the carriers' suite has
 * passed on, and only after an exchange over loopback has worked.
 */
import { Buffer } from "node:buffer"
import { type AddressInfo, connect, createServer } from "node:net"
import process from "node:process"
import { type TcpHandle, TcpHandles } from "./TcpHandles.js"

const testedMajors = [20, 24, 26]
const selfTestMsMax = 5000
const host = "127.0.0.1"

export const isTestedRuntime = ({ platform, versions }: Pick<NodeJS.Process, "platform" | "versions">): boolean =>
  platform === "linux" && testedMajors.includes(Number.parseInt(versions.node, 10)) && !("bun" in versions || "deno" in versions)

/** Writes a greeting and ends the output. Resolves once the handle is closed, with whether the same greeting has arrived. */
const greet = (handles: TcpHandles, handle: TcpHandle): Promise<boolean> =>
  new Promise((resolve) => {
    let [received, endedCount] = ["", 0]
    const onEnded = () => void (++endedCount === 2 && handles.close(handle))
    handles.own(handle, {
      onRead: (chunk) => void (received += chunk.toString()),
      onReadEnd: onEnded,
      onShutDown: onEnded,
      onWritten: () => resolve(false),
      onFailed: () => resolve(false),
      onClosed: () => resolve(received === "abc")
    })
    const hasBegun =
      handles.addressesOf(handle).every(({ address }) => address === host) &&
      handles.write(handle, Buffer.from("a")) === "taken" &&
      handles.write(handle, Buffer.from("c"), Buffer.from("b")) === "taken" &&
      handles.shutDown(handle) &&
      handles.setReading(handle, true)
    if (!hasBegun) resolve(false)
  })

/** Greets between an accepted handle and a dialled one. */
export const passesSelfTest = (handles: TcpHandles): Promise<boolean> => {
  const undo: Array<() => void> = []
  return new Promise<boolean>((resolve) => {
    let passedCount = 0
    const fail = () => resolve(false)
    const guarded = (step: () => void) => () => {
      try {
        step()
      } catch {
        fail()
      }
    }
    const test = (handle: TcpHandle) => {
      undo.push(guarded(() => handles.close(handle)))
      greet(handles, handle).then((hasPassed) => (hasPassed ? ++passedCount === 2 && resolve(true) : fail()), fail)
    }
    const dial = () => {
      handles.accept(server, 60, test)
      const { port } = server.address() as AddressInfo
      const socket = connect({ host, port, allowHalfOpen: true }).on("error", fail)
      socket.on(
        "connect",
        guarded(() => test(handles.detach(socket)))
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
  if (warns || !isTestedRuntime(process)) return undefined
  const handles = new TcpHandles()
  return (await passesSelfTest(handles)) ? handles : undefined
}

let decision: Promise<TcpHandles | undefined> | undefined

export const testedHandles = (): Promise<TcpHandles | undefined> => (decision ??= decide().catch(() => undefined))
