/**
 * Compaction beside an open transaction.
 */
import { batchBaseOffset, batchRecordCount, setBaseOffset, transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { markerBatch } from "@effectmq/schemas/record/TransactionMarker"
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

it("tells the many aborted transactions of one producer from its committed ones", async () => {
  const producer = { producerId: 1, producerEpoch: 0 }
  const commits = Array.from({ length: 100 }, (_, at) => at % 3 === 0)
  const batches = commits.flatMap((isCommit, at) => {
    const builder = new RecordBatchBuilder()
    builder.append(0, String(at), Buffer.from("v"))
    const records = builder.finish({ ...producer, baseSequence: at, attributes: transactionalAttribute })
    return [records, Buffer.from(markerBatch({ ...producer, isCommit, coordinatorEpoch: 0 }, 0))]
  })
  const pass = new CompactionPass({ cleanEnd: 0, nowMs: 0, tombstoneRetentionMs: 0 })
  for (const [offset, batch] of batches.entries()) {
    setBaseOffset(batch, offset)
    await pass.note(batch)
  }
  const stays: Array<boolean> = []
  for (const [offset, batch] of batches.entries()) {
    const kept = await pass.filter(batch)
    if (offset % 2 === 0) stays.push(kept !== undefined && batchRecordCount(kept) > 0)
  }
  expect(stays).toEqual(commits)
})

it.each([true, false])("takes a transaction with more keys than it may hold in steps (committed: %s)", async (isCommit) => {
  const producer = { producerId: 1, producerEpoch: 0 }
  const keys = [..."abcdefgh"]
  const written = [...keys, ...keys].map((key, at) => {
    const builder = new RecordBatchBuilder()
    builder.append(0, key, Buffer.from("v"))
    return builder.finish(at < 8 ? {} : { ...producer, baseSequence: at - 8, attributes: transactionalAttribute })
  })
  let batches: Array<Uint8Array> = [...written, Buffer.from(markerBatch({ ...producer, isCommit, coordinatorEpoch: 0 }, 0))]
  for (const [offset, batch] of batches.entries()) setBaseOffset(batch, offset)
  const ends = [8]
  for (let step = 0; step < 3; step++) {
    const pass = new CompactionPass({ cleanEnd: ends[step], nowMs: 0, tombstoneRetentionMs: 0, keysMax: 3 })
    for (const batch of batches) await pass.note(batch)
    const kept: Array<Uint8Array | undefined> = []
    for (const batch of batches) kept.push(await pass.filter(batch))
    batches = kept.filter((batch) => batch !== undefined)
    ends.push(pass.endOffset)
  }
  expect(ends).toEqual([8, 11, 14, 17])
  const offsets = batches.filter((batch) => batchRecordCount(batch) > 0).map((batch) => batchBaseOffset(batch))
  expect(offsets).toEqual([...keys.map((_, at) => at + (isCommit ? 8 : 0)), 16])
})
