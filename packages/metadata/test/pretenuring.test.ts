import { execFile } from "node:child_process"
import process from "node:process"
import { promisify } from "node:util"
import { expect, it } from "vitest"

/**
 * Prints the bytes that a change of a table adds to the old generation. It imports the built module.
 * At first all versions of the table survive, which makes V8 pretenure the literals that a change uses.
 */
const script = `
  import { GCProfiler } from "node:v8"
  import { Table } from "@effectmq/metadata/core/image/Table"
  const versions = [Table.empty()]
  for (let at = 0; at < 30000; at++) versions.push(versions[at].set(String(at), at))
  let table = versions.at(-1)
  const oldBytes = ({ heapSpaceStatistics }) => heapSpaceStatistics.find(({ spaceName }) => spaceName === "old_space").spaceUsedSize
  const profiler = new GCProfiler()
  profiler.start()
  const count = 100000
  for (let at = 0; at < count; at++) table = table.set("0", at)
  const young = profiler.stop().statistics.filter(({ gcType }) => gcType === "Scavenge")
  console.log(young.reduce((sum, { afterGC, beforeGC }) => sum + Math.max(0, oldBytes(afterGC) - oldBytes(beforeGC)), 0) / count)
`

it("the replaced nodes of a table die young, even after a time in which all nodes survived", async () => {
  const flags = ["--min-semi-space-size=1", "--max-semi-space-size=1", "--input-type=module", "--eval", script]
  const { stdout } = await promisify(execFile)(process.execPath, flags)
  expect(Number.parseFloat(stdout)).toBeLessThan(100)
})
