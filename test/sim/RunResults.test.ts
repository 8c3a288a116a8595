/**
 * Long runs can be resumed, and say what failed, what was not run and what passed only with other code.
 */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { type RunOptions, RunResults } from "../support/RunResults.mjs"
import { namesLines } from "../support/runSuites.mjs"

const items = ["node 1", "node 2", "node 3", "node 4", "node 5", "queue 6"]

/** Returns a function that opens the next run, after one that passed two items, failed one and was then interrupted. */
const afterInterruption = () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-results-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const open = (options: Partial<RunOptions> = {}) => new RunResults({ folder, code: "a", items, isResumed: true, ...options })
  const first = open({ isResumed: false })
  first.record("node 1", {})
  first.record("node 2", {})
  first.record("node 3", { failures: ["a message was lost"] })
  first.record("node 4", { isComplete: false })
  return { first, folder, open }
}

const pendingOf = (results: RunResults) => items.filter((item) => results.isPending(item))

it("lists what failed and what was not run", () => {
  expect(afterInterruption().first.summary().split("\n")).toEqual([
    "Not run, or not completely:",
    "  node 4-5",
    "  queue 6",
    "Failed:",
    "  node 3",
    "    a message was lost",
    "Add --resume to the same command to run only what has not passed.",
    "2 passed, 1 failed, 3 not run"
  ])
})

it("resumes with the items that have not passed", () => {
  const resumed = afterInterruption().open()
  expect(pendingOf(resumed)).toEqual(items.slice(2))
  for (const item of items.slice(2)) resumed.record(item, {})
  expect(resumed.summary()).toBe("6 passed (2 of them before this run was resumed), 0 failed, 0 not run")
})

it("does not count results of other code as current", () => {
  const resumed = afterInterruption().open({ code: "b" })
  for (const item of pendingOf(resumed)) resumed.record(item, {})
  expect(resumed.summary().split("\n")).toEqual([
    "Passed before the code changed, and not repeated:",
    "  node 1-2",
    "4 passed, 2 passed only with other code, 0 failed, 0 not run"
  ])
})

it("starts a part anew without losing the results of other parts", () => {
  const { open } = afterInterruption()
  expect(open({ items: ["node 1"], isResumed: false }).isPending("node 1")).toBe(true)
  expect(pendingOf(open())).toEqual(items.filter((item) => item !== "node 2"))
})

it("repeats an item whose result was cut short", () => {
  const { folder, open } = afterInterruption()
  for (const name of readdirSync(folder)) writeFileSync(join(folder, name), '{"outcome":"pas')
  expect(pendingOf(open())).toEqual(items)
})

it("counts a file that is named by its whole path as run completely, unless the path names a line", () => {
  expect([{}, { testLines: [] }, { testLines: [12] }].map(namesLines)).toEqual([false, false, true])
})
