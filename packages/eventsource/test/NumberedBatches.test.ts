import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { expect, it } from "vitest"
import { NumberedBatches } from "../src/deduplication/NumberedBatches.js"
import { packIds } from "../src/deduplication/SourceIdSet.js"
import { NumberedSource } from "../src/deduplication/NumberedSource.js"

it("removes the released ids of a busy table together with its next batch, or a moment later if none comes", () => {
  const [time, sender] = [new ManualTime(), new NumberedSource()]
  const batches = new NumberedBatches(time)
  const removed: Array<number> = []
  const remove = (number: number) => {
    removed.push(number)
    batches.put(owner, number, undefined)
  }
  const owner = { remove }
  const storeAndRelease = (number: number) => {
    batches.beforeBatch()
    batches.put(owner, number, { state: "stored", offset: number, crc: 0, ...packIds([sender.idOf(number)]) })
    batches.release(sender.idOf(number + 1))
  }
  storeAndRelease(1)
  storeAndRelease(2)
  time.advance(250)
  expect(removed).toEqual([])
  storeAndRelease(3)
  expect(removed).toEqual([1, 2])
  storeAndRelease(4)
  time.advance(500)
  expect(removed).toEqual([1, 2, 3, 4])
})
