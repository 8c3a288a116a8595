/**
 * Chooses the size of a broker's heap. Node gives a process half of the memory, but at most 2 GiB, or 4 GiB on a large machine. A broker gets
 * half of the memory without that cap. The other half is for buffers, sockets and the page cache.
 *
 * Node reads these sizes only as it starts, so the entry script asks this module first. It must not load the broker's code.
 */

import process from "node:process"
import { machineBytes } from "@effectmq/runtime/memory/machineBytes"

const mebibyte = 1024 * 1024
const gibibyte = 1024 * mebibyte

const setsHeapLimit = (options: string): boolean => /--max[-_](old[-_]space|heap)[-_]size/.test(options)

/** The flag for each of so many processes. It is empty if the user's options set a limit, or if Node's own limit is at least as high. */
export const heapFlag = (userOptions: string, processes = 1, memoryBytes = machineBytes()): string => {
  const bytes = memoryBytes / 2 / processes
  const nodesCapBytes = (memoryBytes >= 15 * gibibyte ? 4 : 2) * gibibyte
  return setsHeapLimit(userOptions) || bytes <= nodesCapBytes ? "" : `--max-old-space-size=${Math.floor(bytes / mebibyte)}`
}

/**
 * V8 shrinks the young generation of an idle process to 2 MiB, which the broker's timers fill within seconds. Every young collection visits
 * each page of the old generation, so with a large heap these collections would be most of an idle node's work. A small machine has no such heap.
 */
const youngFlag = (userOptions: string, memoryBytes: number): string =>
  /--(min|max)[-_]semi[-_]space[-_]size/.test(userOptions) || memoryBytes < 2 * gibibyte ? "" : "--min-semi-space-size=4"

/** The arguments that Node needs for `effectmq start`, apart from those that the user's options replace. */
export const startFlags = (userOptions: string, memoryBytes = machineBytes()): Array<string> =>
  [heapFlag(userOptions, 1, memoryBytes), youngFlag(userOptions, memoryBytes)].filter((flag) => flag !== "")

/** Node's arguments for processes that share the machine. They must not inherit the limit that was chosen for a single process. */
export const sharedExecArgv = (
  execArgv: ReadonlyArray<string>,
  nodeOptions: string,
  processes: number,
  memoryBytes = machineBytes()
): Array<string> => {
  const given = execArgv.filter((flag) => flag !== heapFlag(nodeOptions, 1, memoryBytes))
  const options = [nodeOptions, ...given].join(" ")
  return [...given, heapFlag(options, processes, memoryBytes), youngFlag(options, memoryBytes)].filter((flag) => flag !== "")
}

/**
 * Variables that make the GNU C library give freed memory back to the system. By default it keeps up to 64 MiB for each thread once it has
 * seen a large buffer, such as that of a password hash. Reusing that memory saves page faults, so a process with ample memory keeps the default.
 */
export const allocatorVariables = (environment: NodeJS.ProcessEnv, memoryBytes = machineBytes()): Record<string, string> => {
  const isChosen = Object.keys(environment).some((name) => name.startsWith("MALLOC_") && name.endsWith("_THRESHOLD_"))
  if (isChosen || process.platform !== "linux" || memoryBytes > 2 * gibibyte) return {}
  // A freed buffer below the threshold stays with the process while a live one lies above it. Each larger one takes one of the 65,530
  // mappings that Linux allows, so the threshold rises with the memory.
  const thresholdBytes = Math.max(16 * 1024, Math.ceil(memoryBytes / 32_768))
  return { MALLOC_MMAP_THRESHOLD_: String(thresholdBytes), MALLOC_TRIM_THRESHOLD_: String(4 * mebibyte) }
}

/** The variables that a broker's process needs, apart from those that the user has set. With six threads, three reads can run at once. */
export const startVariables = (environment: NodeJS.ProcessEnv, memoryBytes = machineBytes()): Record<string, string> => ({
  ...(environment["UV_THREADPOOL_SIZE"] === undefined && { UV_THREADPOOL_SIZE: "6" }),
  ...allocatorVariables(environment, memoryBytes)
})
