/** Memory of requests that is used again: never while somebody looks at it. */
import { giveBack, keep } from "@effectmq/storage/batches/LentBatch"
import { expect, it } from "vitest"
import { asLent, leaveFrame, lendRecords, takeFrame, trimFrames } from "@effectmq/storage/batches/FrameMemory"

const length = 150_000

it("is free once the request and all its batches have let go of it, and not where a batch was read", () => {
  const first = takeFrame(length)
  expect(first.length).toBe(length)
  const batches = [first.subarray(10, 1000), first.subarray(1000, 2000)]
  for (const batch of batches) lendRecords(batch)
  leaveFrame(first)
  giveBack(batches[0] as Buffer)
  expect(takeFrame(length).buffer).not.toBe(first.buffer)
  giveBack(batches[1] as Buffer)
  giveBack(batches[1] as Buffer)
  const again = takeFrame(length + 100)
  expect(again.buffer).toBe(first.buffer)
  expect(takeFrame(length).buffer).not.toBe(first.buffer)

  const read = again.subarray(0, 100)
  lendRecords(read)
  leaveFrame(again)
  keep([read])
  giveBack(read)
  expect(takeFrame(length).buffer).not.toBe(first.buffer)
})

it("is let go of when nobody needed it for a while", () => {
  const frame = takeFrame(length)
  leaveFrame(frame)
  trimFrames()
  trimFrames()
  expect(takeFrame(length).buffer).not.toBe(frame.buffer)
})

it("lends a copy of a batch that came in other memory, and reuses the copy only once it is back", () => {
  const small = Buffer.alloc(200, 1)
  expect(asLent(small)).toBe(small)
  const first = asLent(Buffer.alloc(16_000, 1))
  const second = asLent(Buffer.alloc(16_000, 2))
  expect([first.equals(Buffer.alloc(16_000, 1)), second.equals(Buffer.alloc(16_000, 2))]).toEqual([true, true])
  giveBack(first)
  const third = asLent(Buffer.alloc(15_000, 3))
  expect(third.buffer).toBe(first.buffer)
  expect([second.equals(Buffer.alloc(16_000, 2)), third.equals(Buffer.alloc(15_000, 3))]).toEqual([true, true])
})
