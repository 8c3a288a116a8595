/**
 * Gives `effectmq start` the sizes of its heap, which Node reads only as it starts. So Node starts again under the same process id.
 * Windows has no `execve`. There the broker runs as a child, and this process stands in for it.
 *
 * The package ships this module and its two imports beside the entry script. They must not load anything of the broker.
 */
import { constants } from "node:os"
import process from "node:process"
import { machineBytes } from "@effectmq/runtime/memory/machineBytes"
import { startVariables, heapFlag, startFlags } from "./heapFlag.js"
import { hasLifeline, isWindows, spawnWithLifeline, watchLifeline } from "./lifeline.js"

/** The signals that the broker handles, and those that ask Node for a debugger, a report or a core dump. */
const signals: ReadonlyArray<NodeJS.Signals> = isWindows
  ? ["SIGINT", "SIGBREAK", "SIGHUP"]
  : ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGABRT", "SIGUSR1", "SIGUSR2"]

const settingsOfEnvironment = (): string =>
  Object.entries(process.env)
    .flatMap(([name, value]) => (name.startsWith("EFFECTMQ_") ? [value] : []))
    .join(" ")

/** Whether `--config <(...)` or a variable names a descriptor. Only the standard streams survive `execve`, or reach a child. */
const namesDescriptor = (words: string): boolean => /\/(dev|proc\/self)\/fd\//.test(`${words} ${settingsOfEnvironment()}`)

const preload = /(^|\s)(-r|--require|--import|--(experimental[-_])?loader)\b/

/** Node's `fstatSync`, which the entry script provides. */
type StatOf = (descriptor: number) => { isSocket(): boolean; isFIFO(): boolean }

/** Whether a preloaded module may talk to the parent through descriptor 3. Unless that is inherited, it is Node's own event queue. */
const preloadHasDescriptor = (nodeOptions: string, statOf: StatOf): boolean => {
  if (isWindows || !preload.test(nodeOptions)) return false
  const descriptor = statOf(3)
  return descriptor.isSocket() || descriptor.isFIFO()
}

/** Whether a second process would be useless, or would change what the command does. */
const mustStaySingle = (nodeOptions: string, words: string): boolean =>
  // This process only supervises, and passes the flags to the processes that it starts.
  / --processes[ =]([2-9]|[1-9]\d+)\b/.test(words) ||
  // A debugger or a preloaded module would run in both processes, and the parent would take its ports.
  preload.test(nodeOptions) ||
  /(^|\s)--inspect\b/.test(nodeOptions)

const runAsChild = (nodeArguments: ReadonlyArray<string>): void => {
  // A Windows console signals both processes, and `kill` would end the child abruptly. Elsewhere, `runProcess` ignores the duplicate.
  for (const signal of signals) process.on(signal, () => isWindows || child.kill(signal))
  const child = spawnWithLifeline(nodeArguments, { stdio: ["inherit", "inherit", "inherit"], env: process.env })
  child.on("exit", (code, signal) => {
    if (signal === null) process.exit(code)
    process.removeAllListeners(signal)
    process.kill(process.pid, signal)
    // The first process of a container survives its own signals.
    process.exit(128 + constants.signals[signal])
  })
}

/** Returns `parent` if the broker runs in a child. The caller must then load nothing more. */
export const launch = (statOf: StatOf, memoryBytes = machineBytes()): "broker" | "parent" => {
  const words = process.argv.slice(2).join(" ")
  const nodeOptions = [process.env["NODE_OPTIONS"], ...process.execArgv].join(" ")
  // An IPC channel, the pipe of a lifeline or another inherited descriptor would not reach the new process.
  const needsDescriptors =
    process.send !== undefined || hasLifeline() || namesDescriptor(words) || preloadHasDescriptor(nodeOptions, statOf)
  watchLifeline()
  if (needsDescriptors) return "broker"
  const flags = startFlags(nodeOptions, memoryBytes)
  const variables = startVariables(process.env, memoryBytes)
  if (flags.length + Object.keys(variables).length === 0) return "broker"
  const nodeArguments = [...process.execArgv, ...flags, ...process.argv.slice(1)]
  if (!isWindows) process.execve?.(process.execPath, [process.execPath, ...nodeArguments], { ...process.env, ...variables })
  // The size of the young generation and the variables are not worth a second process.
  if (heapFlag(nodeOptions, 1, memoryBytes) === "" || mustStaySingle(nodeOptions, words)) return "broker"
  runAsChild(nodeArguments)
  return "parent"
}
