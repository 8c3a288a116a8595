/**
 * Runs `npm run sim` for a test: from a bundle, and at full size over all cores.
 */
import { execFile } from "node:child_process"
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { expect } from "vitest"
import { isFull } from "../support/Full.js"
import type { Ran, SuiteName } from "./Suites.js"

const main = fileURLToPath(new URL("main.mjs", import.meta.url))

/** Returns the output and the result of each seed. Rejects if the run ends without results, as it does for a wrong option. */
export const runSimulation = async (
  ...args: ReadonlyArray<string>
): Promise<{ readonly output: string; readonly ran: ReadonlyArray<Ran> }> => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-sim-"))
  const json = join(folder, "ran.json")
  try {
    const output = await new Promise<string>((resolve) => {
      const words = [main, ...args, "--json", json, "--results", folder]
      execFile(process.execPath, words, { maxBuffer: 1 << 26 }, (_, stdout, stderr) => resolve(stdout + stderr))
    })
    if (!existsSync(json)) throw new Error(`npm run sim -- ${args.join(" ")} ended without results:\n${output}`)
    return { output, ran: JSON.parse(readFileSync(json, "utf8")) as ReadonlyArray<Ran> }
  } finally {
    rmSync(folder, { recursive: true })
  }
}

/** Runs `count` seeds, beginning with `from`, and expects all of them to pass. `sum` adds up one statistic over the seeds. */
export const expectSeedsToPass = async (suite: SuiteName, count: number, from = 1) => {
  // Each process runs its first seeds slowly, so a few seeds cost least in one process.
  const jobs = isFull ? [] : ["--jobs", "1"]
  const { output, ran } = await runSimulation("--suite", suite, "--from", String(from), "--seeds", String(count), ...jobs)
  expect(ran.flatMap(({ seed, faults }) => (faults.length > 0 ? [seed] : [])).join(" "), output).toBe("")
  expect(ran.length).toBe(count)
  return { ran, sum: (name: string) => ran.reduce((total, { stats }) => total + Number(stats[name] ?? 0), 0) }
}
