import { expect, it } from "vitest"
import { KeyOffsets } from "../src/compaction/KeyOffsets.js"

it("keeps the highest offset of each of many keys, in less than 50 bytes for each", () => {
  const offsets = new KeyOffsets()
  const keyOf = (at: number) => Buffer.from(at === 0 ? "." : `.customer-${at}`)
  const get = (key: Buffer) => offsets.get(key, 1, key.length)
  const count = 200_000
  for (let at = 0; at < count; at++) {
    const key = keyOf(at)
    for (const offset of [at, 2 ** 40 + at, 0]) offsets.raise(key, 1, key.length, offset)
  }
  let wrongCount = 0
  for (let at = 0; at < count; at++) if (get(keyOf(at)) !== 2 ** 40 + at || get(keyOf(count + at)) !== -1) wrongCount++
  expect([offsets.size, wrongCount]).toEqual([count, 0])
  expect(offsets.sizeBytes).toBeLessThan(50 * count)
})
