import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { type CompactedShard, dueCompactionEnd, runsMayNeedCompaction } from "../src/compaction/CompactionPolicy.js"
import { withoutCompaction } from "../src/topics/TopicShard.js"

it("removes expired tombstones, except while compaction is paused", async () => {
  const dueEndWith = (options: object) => {
    const shard = { cleanEnd: 10, tombstonesDueMs: 1, options: { cleanup: "compact", durability: "os", ...options } }
    return dueCompactionEnd(shard as CompactedShard, [{ endOffset: 10, maxTimestampMs: 0, sizeBytes: 100 }], "due", 2)
  }
  expect([await dueEndWith({}), await dueEndWith(withoutCompaction)]).toEqual([10, undefined])
})

it("skips a shard exactly if no pass is due, for every clean end and every end of the primary", async () => {
  const runs = [400, 100, 300, 900].map((sizeBytes, at) => ({ endOffset: 2 * at + 2, maxTimestampMs: 0, sizeBytes }))
  const stored = { runs, sizeBytes: () => 1700, startOffset: () => 0, read: () => Effect.die("unused") }
  for (const dirtyRatioMin of [0, 0.3, 0.5, 0.9]) {
    for (let cleanEnd = 0; cleanEnd <= 8; cleanEnd++) {
      for (let endMax = 0; endMax <= 8; endMax++) {
        const options = { cleanup: "compact", durability: "os", dirtyRatioMin, compactionEndMax: () => endMax } as const
        const shard = { ...stored, cleanEnd, options, tombstonesDueMs: undefined }
        const isDue = (await dueCompactionEnd(shard, runs, "due", 1)) !== undefined
        expect(runsMayNeedCompaction(shard, ({ sizeBytes }) => sizeBytes, 1)).toBe(isDue)
      }
    }
  }
})
