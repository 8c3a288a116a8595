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
