import { expect, it } from "vitest"
import { type CompactedShard, dueCompactionEnd } from "../src/internal/compaction/CompactionPolicy.js"
import { withoutCompaction } from "../src/TopicShard.js"

it("removes expired tombstones, except while compaction is paused", async () => {
  const dueEndWith = (options: object) => {
    const shard = { cleanEnd: 10, tombstonesDueMs: 1, options: { cleanup: "compact", durability: "os", ...options } }
    return dueCompactionEnd(shard as CompactedShard, [{ endOffset: 10, maxTimestampMs: 0, sizeBytes: 100 }], "due", 2)
  }
  expect([await dueEndWith({}), await dueEndWith(withoutCompaction)]).toEqual([10, undefined])
})
