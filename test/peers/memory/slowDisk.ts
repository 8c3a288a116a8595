/**
 * Delays every sync of a broker, with the library that the benchmarks preload for that.
 */
import { execFileSync } from "node:child_process"
import { mkdirSync } from "node:fs"
import { fileURLToPath } from "node:url"

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url))

let library: string | undefined

/** Returns the variables for the broker's environment. */
export const slowDisk = (syncMs: number): Record<string, string> => {
  if (library === undefined) {
    mkdirSync(pathOf("../../../node_modules/.cache"), { recursive: true })
    library = pathOf("../../../node_modules/.cache/effectmq-syncs.so")
    execFileSync("gcc", ["-O2", "-shared", "-fPIC", "-o", library, pathOf("../../bench/delays/syncs.c")])
  }
  return { LD_PRELOAD: library, BENCH_SYNC_US: String(1000 * syncMs) }
}
