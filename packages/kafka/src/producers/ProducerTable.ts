/**
 * Appends to one partition for idempotent producers: a batch that is sent again is answered with where it is, and not stored twice.
 * It also follows their transactions: one is open from the append of its first batch until its marker is durable.
 *
 * Use `append` where `Shard.append` would be used. What it knows is rebuilt at start from a snapshot and the log behind it
 * (`ProducerStore`).
 */
import { type BatchHeader, readBatchHeader, setPartitionLeaderEpoch } from "@effectmq/schemas/record/RecordBatch"
import { isAbortMarker, markerBatch, type TransactionMarker } from "@effectmq/schemas/record/TransactionMarker"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { appendStored } from "@effectmq/storage/shards/appendStored"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { StorageError } from "@effectmq/storage/StorageError"
import { TransactionIndex } from "@effectmq/storage/shards/TransactionIndex"
import * as Data from "effect/Data"
import { LazyMap, LazySet } from "../LazyCollections.js"
import type { ProducerSequences, SequenceProblem } from "./ProducerSequences.js"
import type { SequencedBatch } from "./ProducerState.js"

/** The batch was not stored: its producer must begin anew, or is not the newest of its kind. */
export class SequenceRefused extends Data.TaggedError("SequenceRefused")<{ readonly reason: SequenceProblem }> {}

export type ProducedCallback = (error: StorageError | SequenceRefused | undefined, baseOffset: number) => void

const tierIsNeeded = new StorageError({
  reason: "io",
  message: "the tier is unreachable, and may have an earlier copy of this batch",
  isOutcomeUnknown: true
})

/** Producers stop resending a batch before this time has passed. */
export const retriedMsMax = 15 * 60_000

type Producer = Pick<BatchHeader, "producerId" | "producerEpoch">

export interface ProducerTableHost {
  nowMs(): number
  /** The first producer comes: where its records begin must be known before they are there. */
  begins(table: ProducerTable): void
  /** The batches before `offset` are about to be removed, and cannot be replayed after that. */
  trims(table: ProducerTable, offset: number): void
  /** Retention may remove batches that no snapshot covers at any moment. */
  expires(table: ProducerTable): void
  /** `isChanged` has become true. */
  changes(table: ProducerTable): void
}

export class ProducerTable {
  /** Bytes appended here since the last snapshot. */
  bytesSinceSnapshot = 0
  /** The lowest timestamp of the committed batches of producers that no snapshot covers. Infinity if there are none. */
  unsavedTimestampMs = Number.POSITIVE_INFINITY
  /** Whether something was appended or answered since the host last reset this. */
  isChanged = false
  /** How many snapshots are being stored. */
  savingCount = 0
  /** That of the topic, as it is now. */
  retention: Pick<Topic, "retentionBytes" | "retentionMs"> & Partial<Pick<Topic, "cleanup">> = {}
  /** The offsets between which there may be batches of producers that no stored snapshot covers. Retention waits for them. */
  private uncovered: { from: number; to: number } | undefined
  /** Set while the tier is needed to find out which transactions are open from this offset on. */
  unrecoveredOffset: number | undefined
  /** Duplicates whose first copy is on its way, by its offset. */
  private readonly waitingByOffset = new LazyMap<number, Array<ProducedCallback>>()
  /** The producers that have enlisted the partition since it was opened, and have had no marker since. */
  private readonly writersById = new LazyMap<number, { readonly producerEpoch: number; readonly transactionalId: string }>()
  /** Of markers, and of transactional batches from another cluster, that are on their way, in order. */
  private readonly markerOffsets = new LazySet<number>()
  /** Only those of `appendCopy`. */
  private readonly copiedOffsets = new LazySet<number>()
  /** A write has failed with an unknown outcome. The shard takes no more, and the table no longer knows which sequence is next. */
  private uncertainty: StorageError | undefined

  constructor(
    readonly shard: Shard,
    readonly topicId: number,
    readonly sequences: ProducerSequences,
    private readonly host: ProducerTableHost,
    /** There is a snapshot to go on from after a restart. */
    public isKept: boolean,
    public transactions = new TransactionIndex(shard.committedOffset())
  ) {
    // No snapshot can be taken until the recovery is complete.
    shard.holdRetention?.(
      () => (this.unrecoveredOffset === undefined ? this.uncovered?.from : undefined) ?? Number.POSITIVE_INFINITY
    )
  }

  /** The log may have batches of producers from this offset to its end that no stored snapshot covers. */
  uncover(from: number): void {
    this.uncovered ??= { from, to: from }
    this.uncovered.to = this.shard.endOffset()
  }

  /** A snapshot up to this offset is stored, or was refused. Retention goes on in both cases, because it may have to free a full disk. */
  cover(offset: number): void {
    if (this.uncovered === undefined) return
    if (offset >= Math.min(this.uncovered.to, this.shard.endOffset())) this.uncovered = undefined
    else this.uncovered.from = Math.max(this.uncovered.from, offset)
  }

  /** Whether retention waits although no snapshot is under way or asked for. Others can have taken the offsets of a refused batch. */
  get holdsRetentionIdly(): boolean {
    return this.uncovered !== undefined && this.savingCount === 0 && this.unsavedTimestampMs === Number.POSITIVE_INFINITY
  }

  /** Up to where the table has taken in what is durable. */
  get settledOffset(): number {
    const [firstMarker = Number.POSITIVE_INFINITY] = this.markerOffsets
    return Math.min(firstMarker, this.shard.committedOffset())
  }

  /** Every transaction before this offset has ended. */
  get firstUnstableOffset(): number {
    const known = Math.min(this.transactions.firstOpenOffset, this.unrecoveredOffset ?? Number.POSITIVE_INFINITY)
    return this.copiedOffsets.size === 0 ? known : Math.min(known, this.settledOffset)
  }

  /**
   * Whether retention may remove a batch that no snapshot covers while its producer can still send it again. Retention waits for the snapshot
   * only while this table is open. After a crash it does not, so the snapshot must be ahead of it by a wide margin.
   */
  get isExpiring(): boolean {
    if (this.unsavedTimestampMs === Number.POSITIVE_INFINITY) return false
    const { retentionBytes = Number.POSITIVE_INFINITY, retentionMs = Number.POSITIVE_INFINITY } = this.retention
    return (
      this.unsavedTimestampMs + retentionMs < this.host.nowMs() + retriedMsMax || 4 * this.bytesSinceSnapshot > retentionBytes
    )
  }

  beforeTrim(offset: number): void {
    if (this.isKept) this.host.trims(this, offset)
  }

  /** Whether the producer is in a transaction that this partition is known to be part of. */
  continues({ producerEpoch, producerId }: Producer, transactionalId: string): boolean {
    const writer = this.writersById.get(producerId)
    return writer?.producerEpoch === producerEpoch && writer.transactionalId === transactionalId
  }

  /** The coordinator has said so. It holds until the next marker. */
  enlisted({ producerEpoch, producerId }: Producer, transactionalId: string): void {
    this.writersById.set(producerId, { producerEpoch, transactionalId })
  }

  /** See `ProducerSequences.expect`. */
  expect(header: BatchHeader): void {
    this.sequences.expect(header, this.host.nowMs())
  }

  /** Whether `append` would hand the batch to the shard now. */
  wouldStore(header: BatchHeader): boolean {
    return this.sequences.check(header) === "append" && !this.mayBeInTier(header)
  }

  /**
   * Whether the batch may be a retry of one that the recovery has skipped. A retry keeps its timestamps, so a batch that is newer than all
   * skipped records is none. Neither is a batch that follows one of its producer in the local part of the log.
   */
  private mayBeInTier(header: BatchHeader): boolean {
    if (this.unrecoveredOffset === undefined || header.producerId < 0) return false
    if (header.baseTimestampMs > (this.shard.tieredTimestampMsMax?.() ?? -1)) return false
    const verdict = this.sequences.check(header)
    return verdict === "out-of-order" || (verdict === "append" && !this.sequences.hasBatchesOf(header.producerId))
  }

  /**
   * As `Shard.append`; `done` is called after it returns. For a batch that is there already `done` gets its first offset, once that
   * is durable, or -1 if its entry was merged with later ones. The answer is the base offset, or -1 where nothing was appended.
   */
  append(batch: Uint8Array, done: ProducedCallback): number {
    this.bytesSinceSnapshot += batch.length
    this.noteChange()
    const header = readBatchHeader(batch)
    if (header.producerId < 0 && this.isExpiring) this.host.expires(this)
    if (header.producerId < 0) return this.store(batch, header, done)
    if (this.mayBeInTier(header)) {
      this.expect(header)
      queueMicrotask(() => done(tierIsNeeded, -1))
      return -1
    }
    const verdict = this.sequences.check(header)
    if (verdict !== "append") {
      if (typeof verdict === "object") this.answerDuplicate(verdict, done)
      else {
        const error = (verdict === "out-of-order" ? this.uncertainty : undefined) ?? new SequenceRefused({ reason: verdict })
        queueMicrotask(() => done(error, -1))
      }
      return -1
    }
    if (!this.isKept) {
      this.host.begins(this)
      // That snapshot does not cover this batch.
      this.bytesSinceSnapshot = batch.length
    }
    let given = -1
    given = this.store(batch, header, (error, baseOffset) => {
      if (error?.isOutcomeUnknown === true) this.uncertainty = error
      if (error !== undefined && given >= 0) this.refused(header, given)
      if (given >= 0) this.answered(header.maxTimestampMs)
      done(error, baseOffset)
      if (this.waitingByOffset.size > 0) this.settle(given, error)
    })
    if (given < 0) {
      this.expect(header)
      return given
    }
    this.uncover(given)
    this.sequences.appended(header, given, this.host.nowMs())
    if (header.transactional) this.transactions.begin(header.producerId, given)
    return given
  }

  /** Only the pipeline leaves gaps in a batch: a producer's own is refused before. */
  private store(batch: Uint8Array, { lastOffsetDelta, recordCount }: BatchHeader, done: AppendCallback): number {
    const { shard } = this
    const hasGaps = recordCount <= lastOffsetDelta
    return hasGaps && shard.appendStored !== undefined ? shard.appendStored(batch, done) : shard.append(batch, done)
  }

  /** Ends the producer's transaction, if it has one here. */
  appendMarker(marker: TransactionMarker, leaderEpoch: number, done: AppendCallback): void {
    const { coordinatorEpoch, isCommit, producerId } = marker
    const nowMs = this.host.nowMs()
    const batch = markerBatch(marker, nowMs)
    setPartitionLeaderEpoch(batch, leaderEpoch)
    this.bytesSinceSnapshot += batch.length
    if (!this.isKept) this.host.begins(this)
    this.writersById.delete(producerId)
    this.sequences.ended(marker, nowMs).coordinatorEpoch = coordinatorEpoch
    const given = this.shard.append(batch, (error, offset) => {
      this.markerOffsets.delete(given)
      if (error === undefined) this.transactions.end(producerId, offset, !isCommit)
      if (given >= 0) this.answered(nowMs)
      done(error, offset)
    })
    if (given < 0) return
    this.markerOffsets.add(given)
    this.uncover(given)
  }

  noteChange(): void {
    if (this.isChanged) return
    this.isChanged = true
    this.host.changes(this)
  }

  /**
   * Stores a batch of another cluster as it is, without a check of its sequence. The index takes it in once it is durable, because the
   * next transaction of its producer may be appended before the marker of the last one has been answered.
   */
  appendCopy(batch: Uint8Array, done: AppendCallback): number {
    const { shard } = this
    const { control, producerId, transactional } = readBatchHeader(batch)
    const isAbort = control && isAbortMarker(batch)
    this.bytesSinceSnapshot += batch.length
    this.noteChange()
    if (transactional && !this.isKept) this.host.begins(this)
    const stored: AppendCallback = (error, offset) => {
      if (transactional && error === undefined) {
        if (control) this.transactions.end(producerId, offset, isAbort)
        else this.transactions.begin(producerId, offset)
      }
      if (this.copiedOffsets.delete(given)) this.markerOffsets.delete(given)
      this.noteChange()
      done(error, offset)
    }
    const given: number = appendStored(shard, batch, stored, { isCopy: true })
    if (transactional && given >= 0) for (const offsets of [this.copiedOffsets, this.markerOffsets]) offsets.add(given)
    return given
  }

  /**
   * Forgets all producers and their open transactions, and begins a snapshot, so that no recovery replays the batches so far. The ids of
   * another cluster's producers can equal those that this cluster gives out.
   */
  forgetProducers(): void {
    this.sequences.producersById.trim(0)
    this.transactions.firstOffsetsByProducer.clear()
    this.writersById.clear()
    this.host.begins(this)
  }

  private answered(timestampMs: number): void {
    this.noteChange()
    this.unsavedTimestampMs = Math.min(this.unsavedTimestampMs, timestampMs)
    if (this.isExpiring) this.host.expires(this)
  }

  private refused(header: BatchHeader, offset: number): void {
    const { firstOffsetsByProducer } = this.transactions
    this.sequences.refused(header, offset)
    if (firstOffsetsByProducer.get(header.producerId) === offset) firstOffsetsByProducer.delete(header.producerId)
  }

  private answerDuplicate({ baseOffset, lastOffset }: SequencedBatch, done: ProducedCallback): void {
    if (lastOffset < this.shard.committedOffset()) {
      queueMicrotask(() => done(undefined, baseOffset))
      return
    }
    const waiting = this.waitingByOffset.get(baseOffset)
    if (waiting === undefined) this.waitingByOffset.set(baseOffset, [done])
    else waiting.push(done)
  }

  private settle(baseOffset: number, error: StorageError | undefined): void {
    const waiting = this.waitingByOffset.get(baseOffset)
    if (waiting === undefined) return
    this.waitingByOffset.delete(baseOffset)
    for (const done of waiting) done(error, error === undefined ? baseOffset : -1)
  }
}
