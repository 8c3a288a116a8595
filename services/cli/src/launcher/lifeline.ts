/**
 * Ends a broker when the process that started it dies, also of SIGKILL. The parent holds one end of a pipe and never writes to it, and the
 * kernel closes that end when the parent dies. A thread of the child waits for that, because the broker's event loop may be blocked.
 * The thread sleeps in an event loop of its own, so it needs no timer and no slot of libuv's thread pool.
 *
 * The entry scripts load this module before the broker. It must not import anything but Node's own modules.
 */
import { type ChildProcess, type IOType, spawn } from "node:child_process"
import process from "node:process"
import { Worker } from "node:worker_threads"

/** Without the prefix `EFFECTMQ_`, which marks settings. */
const variable = "LIFELINE_OF_EFFECTMQ"

const watcher = `new (require("node:net").Socket)({ fd: 3, writable: false })
  .on("error", () => {})
  .on("close", () => process.kill(process.pid, "SIGKILL"))
  .resume()`

interface ChildOptions {
  readonly stdio: readonly [IOType, IOType, IOType]
  readonly env: NodeJS.ProcessEnv
  readonly detached?: boolean
}

export const isWindows = process.platform === "win32"

/** On Windows every signal to another process kills it, so a parent asks for an orderly stop with this message. */
export const stopMessage = "effectmq-stop"

/**
 * Starts Node with these arguments. Windows gets no pipe: there, libuv ends every child that is not detached along with its parent.
 * So the child is never detached there, and has a channel for `stopMessage`.
 */
export const spawnWithLifeline = (nodeArguments: ReadonlyArray<string>, { stdio, env, detached }: ChildOptions): ChildProcess =>
  isWindows
    ? spawn(process.execPath, nodeArguments, { stdio: [...stdio, "ipc"], env })
    : spawn(process.execPath, nodeArguments, { stdio: [...stdio, "pipe"], env: { ...env, [variable]: "1" }, detached })

export const hasLifeline = (): boolean => process.env[variable] !== undefined

/** Does nothing in a process that was started without a lifeline. */
export const watchLifeline = (): void => {
  if (!hasLifeline()) return
  // The broker's own children do not inherit the pipe.
  delete process.env[variable]
  new Worker(watcher, { eval: true, execArgv: [], env: {} }).unref()
}
