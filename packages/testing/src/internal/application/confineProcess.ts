/**
 * Gives each simulated process its own listeners on `process`, and makes `exit`, `abort` and `kill` act on that process alone.
 */
import childProcess from "node:child_process"
import { constants } from "node:os"
import process from "node:process"
import type { Patches } from "./Patches.js"

export const startsProcess = "started a process or a thread"

const emitterMethods = [
  ...["on", "once", "off", "addListener", "prependListener", "prependOnceListener", "removeListener", "removeAllListeners"],
  ...["listeners", "rawListeners", "listenerCount", "eventNames", "setMaxListeners", "getMaxListeners"]
]

/** Node itself emits these during a task, and the sandbox or the test runner must receive them. */
const nodeEvents: ReadonlyArray<unknown> = ["uncaughtException", "uncaughtExceptionMonitor", "unhandledRejection", "warning"]

const signalNamed = (signal: unknown): NodeJS.Signals => {
  const found = Object.entries(constants.signals).find((entry) => entry.includes(signal as string))
  if (found === undefined) throw Object.assign(new TypeError(`Unknown signal: ${signal}`), { code: "ERR_UNKNOWN_SIGNAL" })
  return found[0] as NodeJS.Signals
}

export const confineProcess = (patches: Patches): void => {
  for (const name of emitterMethods) {
    patches.replace(process, name, ({ state: { handlers } }, values) => {
      const result: unknown = Reflect.apply(Reflect.get(handlers, name), handlers, values)
      return result === handlers ? process : result
    })
  }
  patches.replace(process, "emit", ({ state }, [event, ...values], { original }) =>
    nodeEvents.includes(event) ? original() : state.handlers.emit(event as string, ...values)
  )
  // A function cannot stop its caller in any other way than by throwing.
  patches.replace(process, "exit", (one, [code]) => {
    one.exitWith(Number(code ?? process.exitCode ?? 0))
    throw new Error("the process has exited")
  })
  patches.replace(process, "abort", (one) => {
    one.dieOf("SIGABRT")
    throw new Error("the process has exited")
  })
  patches.replace(process, "kill", (one, [pid, signal = "SIGTERM"]) => {
    if (Number(pid) !== process.pid) throw patches.refuse(one, "sent a signal to another process")
    if (signal !== 0) one.signal(signalNamed(signal))
    return true
  })
  for (const name of ["spawn", "spawnSync", "execFile", "execFileSync", "execSync", "fork"])
    patches.forbid(childProcess, name, startsProcess)
}
