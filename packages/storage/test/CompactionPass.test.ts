/**
 * Compaction beside an open transaction.
 */
import { transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { expect, it } from "vitest"
import { CompactionPass } from "../src/internal/compaction/CompactionPass.js"

it("keeps a key's value while its successor lies behind an open transaction", async () => {
  const open = { producerId: 1, producerEpoch: 0, baseSequence: 0, attributes: transactionalAttribute }
  const batches = ["a", "b", "a"].map((key, baseOffset) => {
    const builder = new RecordBatchBuilder()
    builder.append(0, key, Buffer.from("v"))
    return builder.finish({ baseOffset, ...(key === "b" ? open : {}) })
  })
  const pass = new CompactionPass({ cleanEnd: 0, nowMs: 0, tombstoneRetentionMs: 0 })
  for (const batch of batches) await pass.note(batch)
  expect(await pass.filter(batches[0])).toBe(batches[0])
})
