import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { expect, it } from "vitest"
import { readTurnsOf } from "../src/engines/file/segments/ReadTurns.js"

const budget = new Budget()

const mebibyte = 1024 * 1024

it("begins only the reads that fit into the spare memory, and one at each check if none fits", async () => {
  budget.update({ limitBytes: 256 * mebibyte, spareBytes: 12 * mebibyte })
  const ends: Array<() => void> = []
  const reads = Array.from({ length: 5 }, () =>
    readTurnsOf(budget).run(2 * mebibyte, () => new Promise<void>((end) => ends.push(end)))
  )
  const begunAfter = async (step: () => void) => {
    step()
    await new Promise(setImmediate)
    return ends.length
  }
  const check = () => budget.intake.wake()
  expect([await begunAfter(check), await begunAfter(ends[0])]).toEqual([2, 3])
  budget.update({ spareBytes: 0 })
  expect([await begunAfter(ends[1]), await begunAfter(ends[2]), await begunAfter(check)]).toEqual([3, 3, 4])
  budget.update({ spareBytes: 12 * mebibyte })
  await begunAfter(ends[3])
  ends[4]()
  await Promise.all(reads)
  expect(budget.of.segmentReads.bytes).toBe(0)
})
