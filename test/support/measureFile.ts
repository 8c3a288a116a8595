/**
 * Records the processor time of each test file for `.ci/FileTimes.mjs`: that of the worker, and of the processes that the file started.
 */
import { readFileSync } from "node:fs"
import process from "node:process"
import { afterAll } from "vitest"

const ticksPerSecond = 100

/** Adds the fields utime, stime, cutime and cstime of proc(5). A child process counts once it has ended. */
const processorSeconds = (): number => {
  const stat = readFileSync("/proc/self/stat", "utf8")
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ")
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / ticksPerSecond
}

if (process.platform === "linux") {
  const before = processorSeconds()
  // biome-ignore lint/correctness/noEmptyPattern: Vitest reads the fixtures of a hook from this pattern.
  afterAll(({}, file) => void Object.assign(file.meta, { processorSeconds: processorSeconds() - before }))
}
