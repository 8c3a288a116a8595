/**
 * What a tenant's partitions know of their idempotent producers, kept over restarts in the compacted topic `__producers`, and the ids
 * that new producers are given.
 *
 * A partition's snapshot says up to which offset it goes; the rest is read from the partition's own log. The first one is written right
 * before the first record of an idempotent producer, so that a partition without a snapshot never had any and is not read.
 *
 * Invariants
 * - An id is given once, ever: a range of ids is marked as used, durably, before the first of them is given.
 * - Between a snapshot and the end of the log lie `bytesPerSnapshot`, and what other protocols appended since the last `maintain`.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import type { Time } from "@effectmq/messaging/Time"
import { replayShard } from "@effectmq/storage/replayShard"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { TransactionIndex } from "@effectmq/storage/TransactionIndex"
import * as Effect from "effect/Effect"
import { restoreIndex, storedIndexOf } from "../internal/transactions/storedIndex.js"
import {
  decodeNextProducerId,
  decodeProducerSnapshot,
  encodeNextProducerId,
  encodeProducerSnapshot,
  producerIdsKey
} from "./ProducerRecords.js"
import { defaultProducerLimits, type ProducerLimits, ProducerSequences, type ProducerState } from "./ProducerSequences.js"
import { ProducerTable, type ProducerTableHost } from "./ProducerTable.js"

/** Ids marked as used at once. */
const idsPerRange = 1000
const bytesPerSnapshot = 64 * 1024 * 1024
/** What others may append to a partition before `maintain` writes a snapshot. */
const recordsPerSnapshot = 100_000
const batchBytesMax = 1024 * 1024

export interface ProducerStoreOptions {
  readonly limits?: ProducerLimits
  /** The first id that this node gives; nodes of one cluster must be far apart. */
  readonly firstProducerId?: number
}

interface Kept {
  readonly table: ProducerTable
  /** Offset up to which the newest snapshot goes. */
  offset: number
}

const keyOf = (topic: string, partition: number): string => `${topic}/${partition}`

/** What a lost node can have stored without answering for it. */
const tailBytes = 32 * 1024 * 1024

/** Where the last `tailBytes` begin, about. */
const tailOffset = (shard: Shard): number => {
  const count = shard.committedOffset() - shard.startOffset()
  return shard.committedOffset() - Math.ceil(count * Math.min(1, tailBytes / shard.sizeBytes()))
}

const encodeSnapshot = (table: ProducerTable): Uint8Array => {
  const offset = table.settledOffset
  const producers = [...table.sequences.states()].map((producer) => ({
    ...producer,
    batches: producer.batches.filter(({ lastOffset }) => lastOffset < offset)
  }))
  return encodeProducerSnapshot({
    topicId: table.topicId,
    offset,
    producers,
    transactions: storedIndexOf(table.transactions, offset)
  })
}

export class ProducerStore implements ProducerTableHost {
  /** As the topic has them, until their partition is opened. */
  private readonly snapshotsByKey = new Map<string, Buffer>()
  private readonly keptByKey = new Map<string, Kept>()
  private readonly opening = Effect.unsafeMakeSemaphore(1)
  private readonly giving = Effect.unsafeMakeSemaphore(1)
  private readonly builder = new RecordBatchBuilder()
  private nextId: number
  /** One past the last id that is marked as used. */
  private idsEnd: number

  private constructor(
    private readonly shard: Shard,
    private readonly time: Time,
    private limits: ProducerLimits,
    firstProducerId: number
  ) {
    this.nextId = firstProducerId
    this.idsEnd = firstProducerId
  }

  static open(
    shard: Shard,
    time: Time,
    options: ProducerStoreOptions = {}
  ): Effect.Effect<ProducerStore, StorageError | OffsetOutOfRange> {
    return Effect.gen(function* () {
      const { limits = defaultProducerLimits, firstProducerId = 0 } = options
      const store = new ProducerStore(shard, time, limits, firstProducerId)
      yield* replayShard(shard, shard.startOffset(), (batch, fromOffset) =>
        forEachRecord(batch, (record) => {
          if (record.offset >= fromOffset) store.take(record.key?.toString("utf8") ?? "", record.value)
        })
      )
      return store
    })
  }

  nowMs(): number {
    return this.time.nowMs()
  }

  /** Other limits from now on. */
  configure(limits: ProducerLimits): void {
    this.limits = limits
    for (const { table } of this.keptByKey.values()) table.sequences.limits = limits
  }

  /**
   * The table of a partition, rebuilt where it is opened for the first time. `isShared`: other nodes may have written it.
   * `isVolatile`: it may have been emptied since its snapshot.
   */
  table(
    topicId: number,
    shard: Shard,
    isShared = false,
    isVolatile = false
  ): Effect.Effect<ProducerTable, StorageError | OffsetOutOfRange> {
    const key = keyOf(shard.id.topic, shard.id.partition)
    return this.opening.withPermits(1)(
      Effect.suspend(() => {
        const kept = this.keptByKey.get(key)
        if (kept !== undefined && kept.table.shard === shard && kept.table.topicId === topicId) return Effect.succeed(kept.table)
        return this.rebuild(key, topicId, shard, isShared, isVolatile)
      })
    )
  }

  /** An id that no producer ever had. */
  readonly giveProducerId: Effect.Effect<number, StorageError> = this.giving.withPermits(1)(
    Effect.suspend(() => {
      if (this.nextId < this.idsEnd) return Effect.succeed(this.nextId++)
      const end = this.idsEnd + idsPerRange
      return Effect.map(this.appendRecord(producerIdsKey, encodeNextProducerId(end)), () => {
        this.idsEnd = end
        return this.nextId++
      })
    })
  )

  begins(table: ProducerTable): void {
    table.isKept = true
    this.save([table])
  }

  /** Called every few seconds: forgets who is gone, and writes snapshots where much lies behind the last. */
  maintain(): void {
    const nowMs = this.time.nowMs()
    const due: Array<ProducerTable> = []
    for (const { table, offset } of this.keptByKey.values()) {
      table.sequences.expire(nowMs)
      table.transactions.forgetBefore(table.transactions.aborted.length > 0 ? table.shard.startOffset() : 0)
      const isFar = table.shard.committedOffset() - offset >= recordsPerSnapshot
      if (table.isKept && (isFar || table.bytesSinceSnapshot >= bytesPerSnapshot)) due.push(table)
    }
    this.save(due)
  }

  /** Snapshots of all that changed: the last thing before the engine closes. */
  flush(): void {
    const changed = [...this.keptByKey.values()].filter(
      ({ offset, table }) => table.isKept && table.shard.committedOffset() !== offset
    )
    this.save(changed.map(({ table }) => table))
  }

  /** The topic was deleted. */
  forget(topic: string): void {
    const isOfTopic = (key: string) => key.slice(0, key.lastIndexOf("/")) === topic
    const keys = [...this.snapshotsByKey.keys(), ...this.keptByKey.keys()].filter(isOfTopic)
    for (const key of keys) {
      const wasStored = this.snapshotsByKey.has(key) || this.keptByKey.get(key)?.table.isKept === true
      this.snapshotsByKey.delete(key)
      this.keptByKey.delete(key)
      if (wasStored) this.builder.append(this.time.nowMs(), key, undefined)
    }
    // One that is lost costs a few bytes: the snapshot of another topic is known by its number.
    if (this.builder.count > 0) this.shard.append(this.builder.finish(), () => {})
  }

  /** What goes with a partition to another shard group. */
  snapshotOf(topic: string, partition: number): Uint8Array | undefined {
    const key = keyOf(topic, partition)
    const table = this.keptByKey.get(key)?.table
    return table === undefined ? this.snapshotsByKey.get(key) : encodeSnapshot(table)
  }

  /** Replaces what is known of a partition that is not open. */
  adopt(topic: string, partition: number, snapshot: Uint8Array | undefined): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      const key = keyOf(topic, partition)
      this.keptByKey.delete(key)
      if (snapshot === undefined) this.snapshotsByKey.delete(key)
      else this.snapshotsByKey.set(key, Buffer.from(snapshot))
      return this.appendRecord(key, snapshot)
    }).pipe(this.opening.withPermits(1))
  }

  private rebuild(key: string, topicId: number, shard: Shard, isShared: boolean, isVolatile: boolean) {
    return Effect.gen(this, function* () {
      const sequences = new ProducerSequences(this.limits)
      const stored = this.snapshotsByKey.get(key)
      const found = stored === undefined ? undefined : decodeProducerSnapshot(stored)
      const own = found?.topicId === topicId ? found : undefined
      // Snapshots of other nodes are on their disks: the end of the log says what producers may send again.
      const tail = isShared ? { offset: tailOffset(shard), producers: [] } : undefined
      const snapshot = own !== undefined && own.offset >= (tail?.offset ?? 0) ? own : tail
      const end = shard.committedOffset()
      let transactions = new TransactionIndex(end)
      if (snapshot !== undefined) {
        // A topic that does not wait for its disk may have lost its last records in a crash: their producers may begin anywhere.
        const isThere = ({ batches }: ProducerState) => batches.every(({ lastOffset }) => lastOffset < end)
        for (const producer of snapshot.producers) if (isThere(producer)) sequences.restore(producer)
        const from = Math.min(Math.max(snapshot.offset, shard.startOffset()), end)
        const nowMs = this.time.nowMs()
        const isWhole = own !== undefined && snapshot === own && from === own.offset && !isVolatile
        // Else the index begins anew, far enough back to find what is open. Before it, readers look ahead in the log.
        const indexFrom = isWhole ? from : Math.max(shard.startOffset(), Math.min(from, tailOffset(shard)))
        transactions = isWhole ? yield* restoreIndex(shard, own) : new TransactionIndex(indexFrom)
        yield* replayShard(shard, indexFrom, (batch) => {
          transactions.take(batch)
          if (batchBaseOffset(batch) >= from) sequences.replay(batch, nowMs)
        })
      }
      const table = new ProducerTable(shard, topicId, sequences, this, own !== undefined && own.offset <= end, transactions)
      this.keptByKey.set(key, { table, offset: snapshot?.offset ?? 0 })
      this.snapshotsByKey.delete(key)
      return table
    })
  }

  private save(tables: ReadonlyArray<ProducerTable>): void {
    let written: Array<ProducerTable> = []
    const append = () => {
      if (this.builder.count === 0) return
      const batch = written
      written = []
      this.shard.append(this.builder.finish(), (error) => {
        if (error !== undefined) for (const table of batch) table.isKept = false
      })
    }
    for (const table of tables) {
      const { topic, partition } = table.shard.id
      const key = keyOf(topic, partition)
      this.builder.append(this.time.nowMs(), key, encodeSnapshot(table))
      table.bytesSinceSnapshot = 0
      const kept = this.keptByKey.get(key)
      if (kept !== undefined) kept.offset = table.settledOffset
      written.push(table)
      if (this.builder.sizeBytes >= batchBytesMax) append()
    }
    append()
  }

  private appendRecord(key: string, value: Uint8Array | undefined): Effect.Effect<void, StorageError> {
    return Effect.async((resume) => {
      this.builder.append(this.time.nowMs(), key, value)
      this.shard.append(this.builder.finish(), (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
    })
  }

  private take(key: string, value: Buffer | undefined): void {
    if (key === producerIdsKey) {
      const next = value === undefined ? undefined : decodeNextProducerId(value)
      if (next !== undefined) {
        this.nextId = next
        this.idsEnd = next
      }
    } else if (value === undefined) {
      this.snapshotsByKey.delete(key)
    } else {
      this.snapshotsByKey.set(key, Buffer.from(value))
    }
  }
}
