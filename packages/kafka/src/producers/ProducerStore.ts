/**
 * What a tenant's partitions know of their idempotent producers, kept over restarts in the compacted topic `__producers`, and the ids
 * that new producers are given.
 *
 * A partition's snapshot says up to which offset it goes; the rest is read from the partition's own log. The first one is written right
 * before the first record of an idempotent producer, so that a partition without a snapshot never had any and is not read.
 * A partition in a shared store also keeps its snapshot there, for a node that takes it over without this topic.
 *
 * Invariants
 * - Between a snapshot and the end of the log lie `bytesPerSnapshot`, and what other protocols appended since `maintain` last looked at
 *   the partition.
 * - Retention waits for the snapshot. A snapshot also covers a producer's batch long before retention can remove it. If retention is too short for that, the snapshot is
 *   written as soon as the batch has committed.
 */
import { keyOf as recordKeyOf, replayState } from "@effectmq/eventsource/tables/replayState"
import { limits as metadataLimits } from "@effectmq/metadata/core/limits"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { OpeningTurns } from "../OpeningTurns.js"
import { ProducerIds, unreadableMark } from "./ProducerIds.js"
import {
  abridge,
  isSnapshotDue,
  prepareSnapshot,
  type SavedTable,
  snapshotBytesMax,
  storedBytesMaxOf,
  takeSnapshot
} from "./producerSnapshots.js"
import {
  firstUnrecovered,
  needsTier,
  type Recovered,
  type Recovery,
  recoverProducers,
  recoverWithoutTier,
  tailOffset,
  withoutHistory
} from "./recoverProducers.js"
import { UrgentSnapshots } from "./UrgentSnapshots.js"
import { encodeProducerSnapshot, producerIdsKey, readProducerSnapshotInSteps, topicIdOfSnapshot } from "./ProducerRecords.js"
import { defaultProducerLimits, type ProducerLimits, ProducerSequences } from "./ProducerSequences.js"
import { ProducerTable, type ProducerTableHost } from "./ProducerTable.js"

const batchBytesMax = 1024 * 1024
/** While the heap is nearly full, each partition keeps only this many producers. */
const fewProducersMax = 10_000
/** One `maintain` looks at the tables that have changed, and at this many others in turn. */
const idleTablesPerRound = 1000
/** One step of a long job handles this many tables and producers together, unless one table has more. */
const entriesPerStep = 256
/** Each replay reads ahead, and together they have to fit the cache of the object engine. */
const replaysAtOnce = 8
const tierPauseMs = 5000

export interface ProducerStoreOptions {
  readonly limits?: ProducerLimits
  /** The first id that this node gives; nodes of one cluster must be far apart. */
  readonly firstProducerId?: number
}

interface Kept extends SavedTable {
  /** Set while the table lacks what only the tier has. The snapshot that it started from is not replaced meanwhile. */
  unfinished: Recovery | undefined
}

const keyOf = (topic: string, partition: number): string => `${topic}/${partition}`

const decode = (stored: Uint8Array | undefined) =>
  stored === undefined ? Effect.succeed(undefined) : inSteps("kafka.producer-store", () => readProducerSnapshotInSteps(stored))

export class ProducerStore implements ProducerTableHost {
  /** As the topic has them, until their partition is opened. */
  private readonly snapshotsByKey = new Map<string, Buffer>()
  private readonly keptByKey = new Map<string, Kept>()
  private readonly changed = new Set<ProducerTable>()
  /** Where the next `maintain` continues among the idle tables. */
  private idle: Iterator<Kept> | undefined
  /** The tables that have forgotten producers, which is not logged yet. */
  private readonly evicting = new Set<ProducerTable>()
  private readonly recovering = new Set<Kept>()
  private readonly opening = new OpeningTurns(replaysAtOnce)
  private readonly builder = new RecordBatchBuilder()
  private readonly urgent: UrgentSnapshots<ProducerTable>
  readonly ids: ProducerIds
  private tierRetryMs = Number.NEGATIVE_INFINITY
  isHeapFull: () => boolean = () => false

  private constructor(
    private readonly shard: Shard,
    private readonly time: Time,
    private limits: ProducerLimits,
    firstProducerId: number
  ) {
    this.urgent = new UrgentSnapshots(time, (tables, done) => this.save(tables, done))
    this.ids = new ProducerIds(firstProducerId, (mark) => this.appendRecord(producerIdsKey, mark))
  }

  static open(
    shard: Shard,
    time: Time,
    options: ProducerStoreOptions = {}
  ): Effect.Effect<ProducerStore, StorageError | OffsetOutOfRange> {
    return Effect.gen(function* () {
      const { limits = defaultProducerLimits, firstProducerId = 0 } = options
      const store = new ProducerStore(shard, time, limits, firstProducerId)
      yield* replayState(shard, (record) => store.take(recordKeyOf(record), record.value))
      if (store.ids.isMarkUnreadable) yield* Effect.annotateLogs(Effect.logError(unreadableMark), { tenant: shard.id.tenant })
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
    const open = Effect.suspend(() => {
      const kept = this.keptByKey.get(key)
      if (kept !== undefined && kept.table.shard === shard && kept.table.topicId === topicId) return Effect.succeed(kept.table)
      return this.rebuild(key, topicId, shard, isShared, isVolatile)
    })
    return isShared ? this.opening.concurrent(key, open) : this.opening.serial(key, open)
  }

  /** An id that no producer ever had. */
  readonly giveProducerId: Effect.Effect<number, StorageError> = Effect.suspend(() => this.ids.give)

  begins(table: ProducerTable): void {
    table.isKept = true
    this.save([table])
  }

  expires(table: ProducerTable): void {
    this.urgent.request(table)
  }

  changes(table: ProducerTable): void {
    this.changed.add(table)
  }

  trims(table: ProducerTable, offset: number): void {
    const kept = this.keptByKey.get(keyOf(table.shard.id.topic, table.shard.id.partition))
    if (kept !== undefined && kept.offset < offset) this.save([table])
  }

  /** Called every few seconds: forgets who is gone, and writes snapshots where much lies behind the last. */
  maintain(): void {
    Array.from(this.maintainInSteps())
  }

  /** The same as a job, which yields where its caller may pause. */
  *maintainInSteps(): Generator<void> {
    const isHeapFull = this.isHeapFull()
    const tables = new Set([...this.changed, ...this.nextIdle(isHeapFull ? this.keptByKey.size : idleTablesPerRound)])
    this.changed.clear()
    let due: Array<ProducerTable> = []
    let entries = 0
    for (const table of tables) {
      table.isChanged = false
      const { sequences, transactions } = table
      while (sequences.size > 0 && sequences.expire(this.time.nowMs())) yield
      const kept = this.keptOf(table)
      if (kept === undefined) continue
      if (isHeapFull) entries += sequences.evictTo(fewProducersMax)
      if (sequences.evictedCount > 0) this.evicting.add(table)
      transactions.forgetBefore(transactions.aborted.length > 0 ? table.shard.startOffset() : 0)
      const hasProducers = table.isKept || Number.isFinite(table.unsavedTimestampMs)
      if (table.holdsRetentionIdly || (hasProducers && isSnapshotDue(kept, this.time.nowMs()))) {
        yield* prepareSnapshot(table, this.shard)
        due.push(table)
        entries += sequences.size
      }
      if (++entries < entriesPerStep) continue
      this.save(due)
      due = []
      entries = 0
      yield
    }
    this.save(due)
  }

  private nextIdle(count: number): ReadonlyArray<ProducerTable> {
    const tables: Array<ProducerTable> = []
    // An iterator that stands still keeps every earlier hash table of its map alive, with the deleted entries.
    if (this.keptByKey.size === 0) this.idle = undefined
    while (tables.length < Math.min(count, this.keptByKey.size)) {
      this.idle ??= this.keptByKey.values()
      const next = this.idle.next()
      if (next.done === true) this.idle = undefined
      else tables.push(next.value.table)
    }
    return tables
  }

  /** Logs which partitions have forgotten producers because of the limit or a full heap, as far as `maintain` has found them since the last call. */
  readonly reportEvictions: Effect.Effect<void> = Effect.suspend(() => {
    let count = 0
    let example = ""
    for (const { sequences, shard } of this.evicting) {
      count += sequences.evictedCount
      sequences.evictedCount = 0
      example = keyOf(shard.id.topic, shard.id.partition)
    }
    this.evicting.clear()
    if (count === 0) return Effect.void
    const warning = Effect.logWarning(
      "producers were forgotten at kafka.producersPerPartitionMax or because the heap is nearly full; their retries are stored twice"
    )
    return Effect.annotateLogs(warning, { tenant: this.shard.id.tenant, partition: example, count })
  })

  /** Snapshots of all that changed: the last thing before the engine closes. */
  flush(): void {
    Array.from(this.flushInSteps())
  }

  /** The same as a job, which yields where its caller may pause. */
  *flushInSteps(): Generator<void> {
    let due: Array<ProducerTable> = []
    let entries = 0
    for (const { offset, table } of this.keptByKey.values()) {
      if (!table.isKept || table.shard.committedOffset() === offset) continue
      yield* prepareSnapshot(table, this.shard)
      due.push(table)
      entries += 1 + table.sequences.size
      if (entries < entriesPerStep) continue
      this.save(due)
      due = []
      entries = 0
      yield
    }
    this.save(due)
  }

  /** The topic was deleted. It may have grown since the caller read its number of `partitions`. */
  forget(topic: string, partitions = 0): void {
    const length = Math.max(partitions, metadataLimits.partitionsPerTopicMax)
    const keys = Array.from({ length }, (_, partition) => keyOf(topic, partition))
    for (const key of keys) {
      const wasStored = this.snapshotsByKey.has(key) || this.keptByKey.get(key)?.table.isKept === true
      this.snapshotsByKey.delete(key)
      this.keptByKey.delete(key)
      if (wasStored) this.builder.append(this.time.nowMs(), key, undefined)
    }
    // A refused removal only leaves a few bytes behind. A later topic of this name has another id, so `rebuild` ignores the old snapshot.
    if (this.builder.count > 0) this.shard.append(this.builder.finish(), () => {})
  }

  /** Removes the snapshots of a deleted topic's partitions that are not open here. */
  forgetUnopened({ name, partitions, topicId }: Pick<Topic, "name" | "partitions" | "topicId">): void {
    for (let partition = 0; partition < partitions && this.snapshotsByKey.size > 0; partition++) {
      const key = keyOf(name, partition)
      const snapshot = this.snapshotsByKey.get(key)
      if (snapshot === undefined || topicIdOfSnapshot(snapshot) !== topicId) continue
      this.snapshotsByKey.delete(key)
      this.builder.append(this.time.nowMs(), key, undefined)
    }
    if (this.builder.count > 0) this.shard.append(this.builder.finish(), () => {})
  }

  /** What goes with a partition to another shard group. */
  snapshotOf(topic: string, partition: number): Uint8Array | undefined {
    const key = keyOf(topic, partition)
    const kept = this.keptByKey.get(key)
    if (kept === undefined) return this.snapshotsByKey.get(key)
    const { table, unfinished } = kept
    if (unfinished !== undefined) return encodeProducerSnapshot({ ...unfinished.snapshot, topicId: table.topicId })
    return encodeProducerSnapshot(takeSnapshot(table, snapshotBytesMax))
  }

  /** Drops the table of a partition that another shard group now owns. A snapshot is kept in case the partition returns. */
  release(topic: string, partition: number): void {
    const key = keyOf(topic, partition)
    const table = this.keptByKey.get(key)?.table
    if (table === undefined) return
    const snapshot = table.isKept || table.sequences.size > 0 ? this.snapshotOf(topic, partition) : undefined
    if (snapshot !== undefined) this.snapshotsByKey.set(key, Buffer.from(snapshot))
    table.cover(Number.POSITIVE_INFINITY)
    this.keptByKey.delete(key)
  }

  /** Replaces what is known of a partition that is not open. */
  adopt(topic: string, partition: number, snapshot: Uint8Array | undefined): Effect.Effect<void, StorageError> {
    const key = keyOf(topic, partition)
    return Effect.suspend(() => {
      // A shard in a shared store can outlive its table, which gets no further snapshot.
      this.keptByKey.get(key)?.table.cover(Number.POSITIVE_INFINITY)
      this.keptByKey.delete(key)
      if (snapshot === undefined) this.snapshotsByKey.delete(key)
      else this.snapshotsByKey.set(key, Buffer.from(snapshot))
      return this.appendRecord(key, snapshot)
    }).pipe((replace) => this.opening.serial(key, replace))
  }

  /** Finishes the recovery of the partitions that were opened while their tier was unreachable. Called every few seconds. */
  readonly completeRecovery: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    for (const kept of [...this.recovering]) {
      const { table, unfinished } = kept
      if (unfinished === undefined || !this.isCurrent(table)) {
        this.recovering.delete(kept)
        continue
      }
      const recovered = yield* Effect.option(recoverProducers(unfinished))
      if (recovered._tag === "None") continue
      const { endOffset, sequences, transactions } = recovered.value
      // A marker may have been committed since the last read.
      if (endOffset < table.shard.committedOffset()) continue
      for (const [producerId, offset] of table.transactions.firstOffsetsByProducer) transactions.begin(producerId, offset)
      table.sequences.complete(sequences)
      table.transactions = transactions
      table.unrecoveredOffset = undefined
      kept.unfinished = undefined
      table.noteChange()
    }
  })

  private readonly rebuild = Effect.fnUntraced(function* (
    this: ProducerStore,
    key: string,
    topicId: number,
    shard: Shard,
    isShared: boolean,
    isVolatile: boolean
  ) {
    const found = yield* decode(this.snapshotsByKey.get(key))
    const own = found?.topicId === topicId ? found : undefined
    const stored = yield* decode(shard.snapshotSlot?.()?.read())
    const newest = stored !== undefined && stored.offset > (own?.offset ?? -1) ? stored : own
    // Another node may have failed before it stored the first snapshot, and release 0.6.0 stored none.
    const snapshot = newest ?? (isShared ? withoutHistory(tailOffset(shard)) : undefined)
    const recovery = snapshot && { shard, snapshot, isVolatile, limits: this.limits, nowMs: this.time.nowMs() }
    const recovered = recovery && (yield* this.recover(recovery))
    const sequences = recovered?.sequences ?? new ProducerSequences(this.limits)
    const table = new ProducerTable(shard, topicId, sequences, this, newest !== undefined, recovered?.transactions)
    const unfinished = recovered?.isPartial === true ? recovery : undefined
    if (unfinished !== undefined) table.unrecoveredOffset = firstUnrecovered(unfinished)
    const kept = { table, offset: snapshot?.offset ?? 0, savedAtMs: Number.NEGATIVE_INFINITY, unfinished }
    this.keptByKey.set(key, kept)
    if (unfinished !== undefined) this.recovering.add(kept)
    if (snapshot !== undefined) table.noteChange()
    // The replay does not tell how old its batches were.
    if (sequences.size > 0 && (snapshot?.offset ?? 0) < shard.committedOffset()) {
      table.unsavedTimestampMs = 0
      table.uncover(snapshot?.offset ?? 0)
    }
    this.snapshotsByKey.delete(key)
    const isOwnValid = own !== undefined && own.offset <= shard.committedOffset()
    if (!isOwnValid && (newest !== undefined || sequences.size > 0)) this.begins(table)
    return table
  })

  private recover(
    recovery: Recovery
  ): Effect.Effect<Recovered & { readonly isPartial?: boolean }, StorageError | OffsetOutOfRange> {
    if (!needsTier(recovery)) return recoverProducers(recovery)
    const partial = Effect.map(recoverWithoutTier(recovery), (recovered) => ({ ...recovered, isPartial: true }))
    // Partitions are opened one at a time, so they do not each wait for the same tier.
    if (this.time.nowMs() < this.tierRetryMs) return partial
    return Effect.catchTag(recoverProducers(recovery), "StorageError", ({ message }) => {
      this.tierRetryMs = this.time.nowMs() + tierPauseMs
      const warning = Effect.logWarning(
        "the tier cannot be read: partitions take writes, and their read_committed consumers wait"
      )
      return Effect.andThen(Effect.annotateLogs(warning, { topic: recovery.shard.id.topic, error: message }), partial)
    })
  }

  /** False once the partition was deleted, has moved, or was opened again. */
  private readonly isCurrent = (table: ProducerTable): boolean => this.keptOf(table) !== undefined

  private keptOf(table: ProducerTable): Kept | undefined {
    const kept = this.keptByKey.get(keyOf(table.shard.id.topic, table.shard.id.partition))
    return kept?.table === table ? kept : undefined
  }

  /** With `done`, the round is an urgent one. It leaves out the copies in shared stores, which are too slow to rewrite so often. */
  private save(tables: ReadonlyArray<ProducerTable>, done?: (sizeBytes: number) => void): void {
    let written: Array<readonly [table: ProducerTable, offset: number]> = []
    let sizeBytes = 0
    let openCount = 1
    const finish = () => {
      if (--openCount === 0) done?.(sizeBytes)
    }
    const append = () => {
      if (this.builder.count === 0) return
      const batch = written
      written = []
      sizeBytes += this.builder.sizeBytes
      openCount++
      this.shard.append(this.builder.finish(), (error) => {
        for (const [table, offset] of batch) {
          if (error !== undefined) table.isKept = false
          table.savingCount--
          table.cover(offset)
          if (table.holdsRetentionIdly) table.noteChange()
        }
        finish()
      })
    }
    const bytesMax = storedBytesMaxOf(this.shard)
    for (const table of tables) {
      const { topic, partition } = table.shard.id
      const key = keyOf(topic, partition)
      if (table.unrecoveredOffset !== undefined || !this.isCurrent(table)) continue
      const snapshot = takeSnapshot(table, bytesMax)
      const value = encodeProducerSnapshot(snapshot)
      if (this.builder.sizeBytes + value.length > bytesMax) append()
      this.builder.append(this.time.nowMs(), key, value)
      const slot = table.shard.snapshotSlot?.()
      const isCopied = slot !== undefined && done === undefined
      const copy = isCopied ? encodeProducerSnapshot(abridge(snapshot, this.time.nowMs())) : undefined
      if (copy !== undefined) slot?.write(copy)
      table.bytesSinceSnapshot = 0
      table.unsavedTimestampMs = Number.POSITIVE_INFINITY
      const kept = this.keptByKey.get(key)
      if (kept !== undefined && (done === undefined || slot === undefined)) kept.offset = table.settledOffset
      if (kept !== undefined && done === undefined) kept.savedAtMs = this.time.nowMs()
      if (kept !== undefined && copy !== undefined) kept.copyBytes = copy.length
      table.savingCount++
      written.push([table, snapshot.offset])
      if (this.builder.sizeBytes >= batchBytesMax) append()
    }
    append()
    finish()
  }

  private appendRecord(key: string, value: Uint8Array | undefined): Effect.Effect<void, StorageError> {
    return awaitCallback((resume) => {
      this.builder.append(this.time.nowMs(), key, value)
      this.shard.append(this.builder.finish(), (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
    })
  }

  private take(key: string, value: Buffer | undefined): void {
    if (key === producerIdsKey) this.ids.replayMark(value)
    else if (value === undefined) this.snapshotsByKey.delete(key)
    else this.snapshotsByKey.set(key, Buffer.from(value))
  }
}
