/**
 * Starts one of the programs in program.ts, and ends it with the case.
 */
import { createInterface } from "node:readline"
import { fileURLToPath } from "node:url"
import { start, stop } from "../processes.mjs"
import type { Resources } from "./Bench.ts"
import type { Workload } from "./Case.ts"
import { ProcessorClock } from "./ProcessorClock.ts"
import type { ProgramName } from "./program.ts"

const script = fileURLToPath(new URL("program.ts", import.meta.url))

export const startProgram = async (resources: Resources, name: ProgramName, port: number, bytes: number): Promise<Workload> => {
  const child = start(undefined, process.execPath, [script, name, String(port), String(bytes)])
  resources.onClose(() => stop(child, "SIGKILL"))
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const nextCount = async () => {
    const { done, value } = await lines.next()
    if (done) throw new Error(`the program ${name} has ended: ${child.errors}`)
    return Number(value)
  }
  await nextCount()
  const ask = (line: string) => {
    child.stdin.write(`${line}\n`)
    return nextCount()
  }
  return {
    step: () => ask(""),
    usedMicros: new ProcessorClock([child.pid]).usedMicros,
    profiler: { start: () => ask("start"), stop: (prefix) => ask(`stop ${prefix}`) }
  }
}
