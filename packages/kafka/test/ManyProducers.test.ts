/**
 * More idempotent producers than a snapshot has room for, if it lists each of their batches.
 */
import { readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { PackedProducers } from "../src/producers/PackedProducers.js"
import { ProducerMap } from "../src/producers/ProducerMap.js"
import type { SequencedBatch } from "../src/producers/ProducerState.js"
import { decodeProducerSnapshot, encodeProducerSnapshot, readProducerSnapshotInSteps } from "../src/producers/ProducerRecords.js"
import { defaultProducerLimits, ProducerSequences } from "../src/producers/ProducerSequences.js"
import { ProducerStore } from "../src/producers/ProducerStore.js"
import type { ProducerTable } from "../src/producers/ProducerTable.js"
import { batchOf } from "./support/KafkaWorld.js"

const range = (length: number) => Array.from({ length }, (_, at) => at)

/** Five batches of two records from this sequence and offset on. */
const fiveBatches = (sequence: number, offset: number): Array<SequencedBatch> =>
  range(5).map((at) => ({
    firstSequence: (sequence + 2 * at) % 2 ** 31,
    lastSequence: (sequence + 2 * at + 1) % 2 ** 31,
    baseOffset: offset + 2 * at,
    lastOffset: offset + 2 * at + 1
  }))

const batchFrom = (producerId: number, baseSequence: number) =>
  batchOf(["a", "b"], { producerId, producerEpoch: 0, baseSequence })

const [firstId, sequence, offset] = [2 ** 40, 2 ** 30, 2 ** 40]

/** A partition whose log has ended at a high offset, so that each producer takes about 130 bytes. */
const partitionWith = async (count: number, slot?: { read(): Uint8Array | undefined; write(snapshot: Uint8Array): void }) => {
  const time = new ManualTime()
  const open = async (snapshots: ManualShard) => {
    const end = () => offset + 10 * count
    const shard = Object.assign(new ManualShard(), { startOffset: end, committedOffset: end, snapshotSlot: () => slot })
    const store = await Effect.runPromise(ProducerStore.open(Object.assign(snapshots, { appendBytesMax: () => 2 ** 24 }), time))
    return { store, table: await Effect.runPromise(store.table(7, shard, slot !== undefined)) }
  }
  const snapshots = new ManualShard()
  const { store, table } = await open(snapshots)
  for (const at of range(count)) {
    const batches = fiveBatches(sequence, offset + 10 * at)
    table.sequences.restore({ producerId: firstId + at, epoch: 0, seenMs: time.nowMs(), firstSequence: sequence, batches })
  }
  return { open, snapshots, store, table, time }
}

const answerTo = (table: ProducerTable, batch: Buffer) =>
  new Promise((resolve) => {
    if (table.append(batch, (error, baseOffset) => resolve(error?.reason ?? baseOffset)) >= 0) resolve("stored")
  })

it("200,000 producers with five batches each survive a restart, and no retry of theirs is stored", async () => {
  const { open, snapshots, store, table } = await partitionWith(200_000)
  store.begins(table)
  snapshots.commit()
  const again = (await open(snapshots.afterCrash(0))).table
  expect(again.sequences.size).toBe(200_000)
  const answers = (id: number) => Promise.all(range(7).map((at) => answerTo(again, batchFrom(id, sequence + 2 * at - 2))))
  expect(await answers(firstId)).toEqual(["out-of-order", -1, -1, -1, -1, offset + 8, "stored"])
  const newest = range(5).map((at) => offset + 10 * 199_999 + 2 * at)
  expect(await answers(firstId + 199_999)).toEqual(["out-of-order", ...newest, "stored"])
})

it("a takeover from an object store knows all producers that may still retry", async () => {
  let stored: Uint8Array | undefined
  const slot = { read: () => stored, write: (snapshot: Uint8Array) => void (stored = snapshot) }
  const { open, store, table, time } = await partitionWith(20_000, slot)
  table.isKept = true
  store.maintain()
  expect(slot.read()?.length).toBeLessThan(1.25 * 2 ** 20)
  const taken = (await open(new ManualShard())).table
  expect([taken.sequences.size, await answerTo(taken, batchFrom(firstId, sequence + 8))]).toEqual([20_000, offset + 8])
  time.advance(16 * 60_000)
  store.begins(table)
  const idle = decodeProducerSnapshot(slot.read() ?? Buffer.alloc(0))?.producers
  expect(idle?.map(({ producerId }) => producerId - firstId)).toEqual(range(1000).map((at) => 19_000 + at))
})

it("a large copy in an object store is not rewritten in every round, unless retention is about to remove batches", async () => {
  const written: Array<Uint8Array> = []
  const { store, table, time } = await partitionWith(100_000, {
    read: () => written.at(-1),
    write: (copy) => void written.push(copy)
  })
  table.isKept = true
  table.retention = { retentionBytes: 2 ** 30 }
  const countAfter = (ms: number) => {
    time.advance(ms)
    table.unsavedTimestampMs = time.nowMs()
    store.maintain()
    return written.length
  }
  expect([0, 5000, 5000, 60_000].map(countAfter)).toEqual([1, 1, 1, 2])
  table.retention = { retentionMs: 1000 }
  expect(countAfter(5000)).toBe(3)
})

it("an idle partition gets a new copy when it has moved to another object store", async () => {
  let stored: Uint8Array | undefined
  const { store, table } = await partitionWith(1, { read: () => stored, write: (snapshot) => void (stored = snapshot) })
  table.isKept = true
  store.maintain()
  store.maintain()
  expect(stored).toBeDefined()
  // A move to another engine copies the batches, but not the slot.
  stored = undefined
  store.maintain()
  expect(stored).toBeDefined()
})

/** The batches of the longest silent producer, after all batches before `committedOffset` were merged. */
const merged = (batches: Array<SequencedBatch>, committedOffset: number) => {
  const producers = new ProducerMap()
  for (const producerId of range(1024)) producers.set({ producerId, epoch: 0, seenMs: 1, firstSequence: 0, batches })
  producers.encoded(committedOffset, { bytesMax: 0 })
  return producers.get(0)?.batches ?? []
}

it("a snapshot joins only the producers near a change, and equals the table after any changes and at any limit", () => {
  const producers = new ProducerMap()
  const stateOf = (producerId: number, epoch: number) => ({ producerId, epoch, seenMs: 1, firstSequence: 0, batches: [] })
  for (const producerId of range(4000)) producers.set(stateOf(producerId, 0))
  const joinCount = () => [...producers.joinInSteps()].length
  expect([joinCount() > 20, joinCount()]).toEqual([true, 0])
  producers.set(stateOf(5, 1))
  producers.delete(1000)
  expect(joinCount()).toBe(2)
  for (const round of range(6)) {
    for (const at of range(700)) {
      const producerId = round === 0 ? at : (at * 7919 + round) % 5000
      if (at % 3 === round % 3 || round === 0) producers.delete(producerId)
      else if (at % 2 === 0) producers.set(stateOf(producerId, round))
      else producers.setNewest(stateOf(producerId, round))
    }
    const all = [...producers.values()]
    if (round % 2 === 0) joinCount()
    const { bytes } = producers.encoded(0, { bytesMax: 1e6 })
    const cut = producers.encoded(0, { bytesMax: bytes.length - 1000 * round })
    expect([all.length, [...cut]]).toEqual([producers.size, all.slice(-cut.length)])
    expect(bytes.length - 1000 * round - cut.bytes.length).toBeLessThan(8)
  }
})

it("the few producers that remain of many blocks are united in one, in their order", () => {
  const packed = new PackedProducers()
  for (const producerId of range(2000)) packed.set(producerId, `${producerId},`, producerId)
  for (const producerId of range(2000)) if (producerId % 500 !== 499) packed.delete(producerId)
  Array.from(packed.joinInSteps())
  packed.set(7, "7,", 0)
  packed.delete(999)
  expect(Array.from(packed.blocks, (block) => [block.join(), block.offsetMax])).toEqual([["499,1499,1999,7,", 1999]])
})

it("a paused iteration gives no outdated producer after its block was united with another", () => {
  const packed = new PackedProducers()
  for (const producerId of range(131)) packed.set(producerId, `old ${producerId}`, 0)
  for (const producerId of range(127)) packed.delete(producerId)
  const texts = packed.values()
  expect([texts.next().value, texts.next().value]).toEqual(["old 127", "old 128"])
  Array.from(packed.joinInSteps())
  packed.set(130, "new 130", 0)
  expect([...texts]).not.toContain("old 130")
})

it("a snapshot of many producers is read in steps", () => {
  const producers = range(2560).map((producerId) => ({ producerId, epoch: 0, seenMs: 1, firstSequence: 0, batches: [] }))
  expect([...readProducerSnapshotInSteps(encodeProducerSnapshot({ topicId: 1, offset: 0, producers }))].length).toBe(10)
})

it("batches are merged only if they are committed and consecutive", () => {
  const batches = fiveBatches(0, 100)
  const firstThree = { firstSequence: 0, lastSequence: 5, baseOffset: -2, lastOffset: 105 }
  expect(merged(batches, 106)).toEqual([firstThree, batches[3], batches[4]])
  expect(merged(batches.toSpliced(3, 1), 200)).toEqual([firstThree, batches[4]])
})

it("a merged entry recognises retries where sequences wrap around, also after one was turned away", () => {
  const sequences = new ProducerSequences(defaultProducerLimits)
  const batches = merged(fiveBatches(2 ** 31 - 3, 100), 200)
  sequences.restore({ producerId: 1, epoch: 0, seenMs: 1, firstSequence: -1, batches })
  const headers = [2 ** 31 - 3, 2 ** 31 - 1, 1, 5, 7].map((baseSequence) => readBatchHeader(batchFrom(1, baseSequence)))
  sequences.expect(headers[2], 1)
  const verdicts = headers.map((header) => sequences.check(header))
  expect(verdicts.map((one) => (typeof one === "string" ? one : one.baseOffset))).toEqual([-1, -1, -1, 108, "append"])
})

it("a merged entry does not acknowledge other records that reuse the sequences of its last batch", () => {
  const sequences = new ProducerSequences(defaultProducerLimits)
  sequences.restore({ producerId: 1, epoch: 0, seenMs: 1, firstSequence: 0, batches: merged(fiveBatches(0, 100), 200) })
  const verdictOf = (baseSequence: number, values: Array<string>) =>
    sequences.check(readBatchHeader(batchOf(values, { producerId: 1, producerEpoch: 0, baseSequence })))
  const verdicts = [verdictOf(8, ["c"]), verdictOf(9, ["c"]), verdictOf(7, ["c", "d", "e"]), verdictOf(8, ["c", "d", "e"])]
  expect(verdicts).toEqual(range(4).map(() => "out-of-order"))
  expect([verdictOf(6, ["a", "b"]), verdictOf(8, ["a", "b"])]).toMatchObject([{ baseOffset: -1 }, { baseOffset: 108 }])
})
