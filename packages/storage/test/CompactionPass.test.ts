/**
 * One pass of compaction: transactions, limits and turns of the event loop.
 */
import { batchBaseOffset, batchRecordCount, setBaseOffset, transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { markerBatch } from "@effectmq/schemas/record/TransactionMarker"
import { expect, it } from "vitest"
import { CompactionPass } from "../src/compaction/CompactionPass.js"
import { KeysMemory } from "../src/compaction/KeysMemory.js"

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

it("shares the memory for keys with the other passes that are running", async () => {
  const batches = Array.from({ length: 200 }, (_, at) => {
    const builder = new RecordBatchBuilder()
    for (let index = 0; index < 100; index++) builder.append(0, `${at}-${index}`, Buffer.from("v"))
    return Buffer.from(builder.finish({ baseOffset: 100 * at }))
  })
  const memory = new KeysMemory(400_000, 50_000)
  const noted = async () => {
    const pass = new CompactionPass({ cleanEnd: 0, nowMs: 0, tombstoneRetentionMs: 0, memory })
    for (const batch of batches) await pass.note(batch)
    return pass
  }
  const [first, second] = [await noted(), await noted()]
  expect(second.endOffset).toBeGreaterThan(500)
  expect(second.endOffset).toBeLessThan(first.endOffset / 3)
  first.close()
  second.close()
  expect(memory.usedBytes).toBe(0)
  expect((await noted()).endOffset).toBeGreaterThan(3 * second.endOffset)
})

it("lets the event loop turn within a thousand batches of one long key each", async () => {
  const pass = new CompactionPass({ cleanEnd: 0, nowMs: 0, tombstoneRetentionMs: 0 })
  let hasTurned = false
  setImmediate(() => {
    hasTurned = true
  })
  const builder = new RecordBatchBuilder()
  for (let baseOffset = 0; baseOffset < 1000; baseOffset++) {
    builder.append(0, String(baseOffset).padStart(80, "k"), Buffer.from("v"))
    await pass.note(builder.finish({ baseOffset }))
  }
  pass.close()
  expect(hasTurned).toBe(true)
})
