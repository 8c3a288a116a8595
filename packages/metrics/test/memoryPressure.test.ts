import { expect, it } from "vitest"
import * as HeapWatch from "../src/process/HeapWatch.js"

/** Whether a heap of 100 bytes is nearly full after each collection, if the caches claim to free so many bytes. */
const fullAfter = (freedBytes: number, collections: ReadonlyArray<number>) => {
  let reliefs = 0
  const watch = HeapWatch.make(() => {
    reliefs++
    return freedBytes
  })
  const states = collections.map((liveBytes) => {
    watch.collected({ liveBytes, limitBytes: 100 })
    return watch.nearlyFull() !== undefined
  })
  return { reliefs, states }
}

it("refuses nothing if emptying the caches is enough", () => {
  expect(fullAfter(30, [50, 85, 55, 85])).toEqual({ reliefs: 2, states: [false, false, false, false] })
})

it("does not believe the caches' estimate twice in a row", () => {
  expect(fullAfter(30, [85, 85]).states).toEqual([false, true])
})

it("keeps emptying the caches until the shortage has ended", () => {
  expect(fullAfter(1, [85, 75, 60])).toEqual({ reliefs: 2, states: [true, true, false] })
})

it.each([
  { heap: "grows towards its limit", collections: [75, 79], usedBytes: 86, isOverrun: true },
  { heap: "has paused its growth", collections: [75, 79, 79], usedBytes: 86, isOverrun: true },
  { heap: "grows again after it was freed", collections: [95, 40, 72], usedBytes: 86, isOverrun: true },
  { heap: "grows and still has room", collections: [75, 79], usedBytes: 84, isOverrun: false },
  { heap: "has a steady size", collections: [79, 77, 78, 77], usedBytes: 90, isOverrun: false },
  { heap: "was far from its limit", collections: [50, 69], usedBytes: 90, isOverrun: false }
])("between collections, a heap that $heap is overrun: $isOverrun", ({ collections, isOverrun, usedBytes }) => {
  const check = HeapWatch.makeOverrunCheck(
    () => ({ liveBytes: usedBytes, limitBytes: 100 }),
    () => 0
  )
  for (const liveBytes of collections) check.collected({ liveBytes, limitBytes: 100 })
  expect([check.overrun(), check.overrun()].map((use) => use !== undefined)).toEqual([isOverrun, isOverrun])
  check.collected({ liveBytes: 60, limitBytes: 100 })
  expect(check.overrun()).toBeUndefined()
})

it("measures a growing heap only every few milliseconds, however often it is asked", () => {
  let [nowMs, measuredCount] = [0, 0]
  const measure = () => ({ liveBytes: 79 + ++measuredCount, limitBytes: 100 })
  const check = HeapWatch.makeOverrunCheck(measure, () => nowMs)
  check.collected({ liveBytes: 79, limitBytes: 100 })
  for (; nowMs < 10; nowMs++) check.overrun()
  expect(measuredCount).toBe(2)
})
