/**
 * Gives each simulated process its own id, host name and listeners on `process`, and makes `exit`, `abort` and `kill` act on that process alone.
 */
import childProcess from "node:child_process"
import { syncBuiltinESMExports } from "node:module"
import os, { constants } from "node:os"
import process from "node:process"
import type { Patches } from "./Patches.js"

export const startsProcess = "started a process or a thread"

/** Higher than the id of any real process, so that no signal can reach one. */
const firstPid = 5_000_000
const pidsPerProcess = 100_000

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

/** Stands for whichever object `process.env` is at the time of each access. */
const currentEnv = new Proxy<NodeJS.ProcessEnv>(
  {},
  {
    get: (_, name) => Reflect.get(process.env, name),
    set: (_, name, value) => Reflect.set(process.env, name, value),
    has: (_, name) => name in process.env,
    deleteProperty: (_, name) => Reflect.deleteProperty(process.env, name),
    ownKeys: () => Reflect.ownKeys(process.env),
    getOwnPropertyDescriptor: (_, name) => Reflect.getOwnPropertyDescriptor(process.env, name)
  }
)

/** Makes the named imports of Node's modules follow the replacements. `import { env } from "node:process"` follows the running process. */
export const updateNamedImports = (): void => {
  const { env } = process
  process.env = currentEnv
  syncBuiltinESMExports()
  process.env = env
}

export const confineProcess = (patches: Patches): void => {
  const realPid = process.pid
  patches.redefine(process, "pid", ({ process: { incarnation, index } }) => firstPid + index * pidsPerProcess + incarnation)
  patches.replace(os, "hostname", ({ name }) => name)
  // A service may tell its supervisor that it is ready. That channel belongs to the test runner.
  if (process.send !== undefined) patches.replace(process, "send", () => true)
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
    if (![process.pid, realPid].includes(Number(pid))) throw patches.refuse(one, "sent a signal to another process")
    if (signal !== 0) one.signal(signalNamed(signal))
    return true
  })
  for (const name of ["spawn", "spawnSync", "execFile", "execFileSync", "execSync", "fork"])
    patches.forbid(childProcess, name, (call, command) => `${startsProcess} with ${call}(${command})`)
}
