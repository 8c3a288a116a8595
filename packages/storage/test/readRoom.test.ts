import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { expect, it, onTestFinished } from "vitest"
import { withReadRoom } from "../src/engines/file/segments/readRoom.js"

const mebibyte = 1024 * 1024

it("begins only the reads that fit into the spare memory, and one at each check if none fits", async () => {
  onTestFinished(
    () => void Object.assign(processMemory, { limitBytes: Number.POSITIVE_INFINITY, spareBytes: Number.POSITIVE_INFINITY })
  )
  Object.assign(processMemory, { limitBytes: 256 * mebibyte, spareBytes: 12 * mebibyte })
  const ends: Array<() => void> = []
  const reads = Array.from({ length: 5 }, () => withReadRoom(2 * mebibyte, () => new Promise<void>((end) => ends.push(end))))
  const begunAfter = async (step: () => void) => {
    step()
    await new Promise(setImmediate)
    return ends.length
  }
  const check = () => [...processMemory.refillListeners].map((listener) => listener())
  expect([await begunAfter(check), await begunAfter(ends[0])]).toEqual([2, 3])
  processMemory.spareBytes = 0
  expect([await begunAfter(ends[1]), await begunAfter(ends[2]), await begunAfter(check)]).toEqual([3, 3, 4])
  processMemory.spareBytes = 12 * mebibyte
  await begunAfter(ends[3])
  ends[4]()
  await Promise.all(reads)
  expect(processMemory.refillListeners.size).toBe(0)
})
