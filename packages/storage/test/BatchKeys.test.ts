import { expect, it } from "vitest"
import { matchingBatches } from "../src/engines/file/segments/BatchKeys.js"

it("asks a filter once about each key of the batches that a read gets to, and about no other", async () => {
  const batches = Array.from({ length: 100 }, (_, at) => ({
    position: at * 10,
    sizeBytes: 10,
    baseOffset: at,
    endOffset: at + 1
  }))
  const own = batches.map((_, at) => ({ key: Buffer.from(`k${at}`), ordinals: [at] }))
  const keys = [{ key: Buffer.from("all"), ordinals: [...batches.keys()] }, ...own]
  const asked: Array<string> = []
  const found = await matchingBatches({ batches, keys, unreadable: [51] }, 50, 20, (key) => {
    asked.push(String(key))
    return String(key) === "k53"
  })
  expect(found.map(({ baseOffset }) => baseOffset)).toEqual([51, 53])
  expect(asked).toEqual(["all", "k50", "k52", "k53"])
})
