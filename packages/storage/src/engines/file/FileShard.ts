/**
 * A shard of the file engine: segments on disk, then the tail in memory that they do not hold yet.
 *
 * Invariants
 * - storedOffset and startOffset <= committedOffset <= endOffset. The tail holds exactly the batches from storedOffset on; where the
 *   start lies in the middle of one, the start is past storedOffset.
 * - Segments are in offset order and do not overlap; all but the last are sealed. Where retention, compaction or trimming took
 *   records, there are gaps, also within a segment.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import { batchBaseOffset, batchEndOffset, batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { withChecked } from "../../batches/CheckedBatch.js"
import type { Reserve } from "../../disk/DiskReserve.js"
import { withKeyTest } from "../../KeyPatterns.js"
import { giveBack } from "../../batches/LentBatch.js"
import type {
  AppendCallback,
  Durability,
  ReadOptions,
  ReadResult,
  Shard,
  ShardOptions,
  StoredOptions,
  TrimOptions
} from "../../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../../StorageError.js"
import { handOver } from "../../shards/Handover.js"
import { BaseShard } from "../../shards/BaseShard.js"
import { BatchTail } from "../../shards/BatchTail.js"
import { withoutRecords } from "../../compaction/RetainedRecords.js"
import type { RetainedRun } from "../../shards/Retention.js"
import type { ReadAhead } from "./segments/ReadAhead.js"
import type { Segment } from "./segments/Segment.js"
import type { SegmentReader } from "./segments/SegmentReader.js"
import { toReadError, toStorageError } from "../../disk/StorageFailure.js"
import type { FrameKind } from "./wal/WalFrame.js"
import { frameKind } from "./wal/WalFrame.js"

/** An entry of the write-ahead log and whom to tell. */
export class LogEntry {
  /** By the clock that only goes forward. */
  readonly appendedAtMs = performance.now()

  constructor(
    readonly kind: FrameKind,
    readonly shard: FileShard,
    readonly payload: Uint8Array,
    readonly durability: Durability,
    readonly baseOffset: number,
    readonly endOffset: number,
    readonly done: AppendCallback | undefined,
    readonly hints?: StoredOptions
  ) {}

  get shardNumber(): number {
    return this.shard.number
  }

  get syncsAlone(): boolean {
    return this.shard.options.syncsAlone === true
  }

  /** The trim of a journal's log only frees space. */
  get canWait(): boolean {
    return this.hints?.canWait === true || (this.kind === frameKind.trimmed && this.syncsAlone)
  }
}

/** What a shard needs of its engine. */
export interface ShardHost {
  readonly batchBytesMax: number
  readonly reserve: Reserve | undefined
  /** The size of the tails of all shards. */
  readonly tails: { sizeBytes: number }
  /** See `Shard.cleanings`. */
  readonly cleanings: { count: number }
  readonly candidates: { changed(shard: FileShard): void }
  readonly audit: { beforeAppend(shard: FileShard): void }
  readonly snapshots: Iterable<{ preserve(shard: FileShard): void }>
  readonly reader: SegmentReader
  readonly readAhead: ReadAhead
  /** Why a batch of this size, or any other entry, cannot be appended now. */
  refusal(batchBytes?: number): StorageError | undefined
  isCongested(): boolean
  log(entry: LogEntry): void
  /** The shard has a tail that wants to be written behind some day. */
  dirty(shard: FileShard): void
  /** These segments are no longer the shard's: forget them in the catalog, then remove their files. */
  discard(segments: ReadonlyArray<Segment>): void
  /** Removes the files of a segment that the catalog on disk does not name, unless the log or a copy still needs them. */
  removeFiles(segment: Segment): Promise<void>
}

export class FileShard extends BaseShard implements Shard {
  /** `<tenant>/<topic>/<partition>` */
  readonly name: string
  readonly tail: BatchTail
  segments: Array<Segment> = []
  /** The segment that is being written behind. If it is new, it is not among `segments` yet. */
  flushed: Segment | undefined
  /** What lies before is in segments, or gone. */
  stored: number
  /** The batches of the tail before this offset are in the file of `CarriedTails`. */
  carried: number
  /** Entries that wait for a sync. */
  unsynced = 0
  /** Wall-clock ms since which the tail has held batches. */
  tailSinceMs: number
  /** Its topic is deleted, and it only waits for its removal. Opening it again ends that. */
  isAbandoned = false
  /** Batches that were trimmed while a flush may have been writing them. */
  #trimmed: Array<Uint8Array> | undefined

  constructor(
    readonly host: ShardHost,
    id: ShardId,
    readonly number: number,
    options: ShardOptions,
    name = shardIdToString(id)
  ) {
    super(id, options, host.batchBytesMax)
    this.name = name
    this.tail = new BatchTail(host.tails)
    // These fields have no initializers, for the reason that `BaseShard` gives.
    this.stored = this.carried = this.tailSinceMs = 0
  }

  /** Must be called right before `start`, `stored`, `segments` or the growing segment changes, with no pause in between. */
  beforeChange(): void {
    for (const snapshot of this.host.snapshots) snapshot.preserve(this)
  }

  /** What lies before was left by a compaction. */
  get cleanEnd(): number {
    return this.segments.findLast(({ clean }) => clean)?.endOffset ?? 0
  }

  compactedOffset(): number {
    return this.cleanEnd
  }

  cleanings(): { readonly count: number } {
    return this.host.cleanings
  }

  sizeBytes(): number {
    let bytes = this.tail.sizeBytes
    for (const segment of this.segments) bytes += segment.sizeBytes
    return bytes
  }

  roomBytes(): number {
    return this.host.reserve?.roomBytes ?? Number.POSITIVE_INFINITY
  }

  isCongested(): boolean {
    return this.host.isCongested()
  }

  /** A journal must apply all earlier batches before it can remove the shard. On a full disk, only their offsets are stored. */
  override appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    if (!this.isAbandoned || this.refusal(batch.length) === undefined) return super.appendStored(batch, done, options)
    const empty = withoutRecords(batch)
    giveBack(batch)
    const trimmed: AppendCallback = (error, offset) => {
      this.moveStart(this.committed)
      done(error, offset)
    }
    return withChecked(empty, () => super.appendStored(empty, trimmed))
  }

  protected refusal(batchBytes: number): StorageError | undefined {
    return this.host.refusal(batchBytes)
  }

  protected store(batch: Uint8Array, baseOffset: number, done: AppendCallback, hints?: StoredOptions): void {
    if (this.tail.count === 0) this.host.dirty(this)
    this.tail.push(batch)
    // While an entry waits for a sync, later ones do too: answers come in offset order.
    const durability = this.unsynced > 0 ? "fsync" : this.options.durability
    if (durability === "fsync") this.unsynced++
    this.host.log(new LogEntry(frameKind.batch, this, batch, durability, baseOffset, this.end, done, hints))
  }

  read(fromOffset: number, given: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    const options = withKeyTest(given)
    return Effect.suspend((): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> => {
      const refusal = this.readRefusal(fromOffset)
      if (refusal !== undefined) return Effect.fail(refusal)
      if (fromOffset >= this.stored && options.keyFilter === undefined) {
        return Effect.succeed(this.#readTail(fromOffset, options))
      }
      return Effect.tryPromise({ try: () => this.#read(fromOffset, options), catch: toReadError })
    })
  }

  #readTail(fromOffset: number, options: ReadOptions): ReadResult {
    return this.tail.read(fromOffset, this.committed, options)
  }

  /** Goes through segments, then the tail, until there is something or nothing is left. */
  async #read(fromOffset: number, options: ReadOptions): Promise<ReadResult> {
    let offset = fromOffset
    for (;;) {
      // A removed shard has dropped its batches, and must not appear to have a gap.
      if (this.removed) throw this.readRefusal(offset)
      if (offset >= this.committed) return { batches: [], nextOffset: offset }
      const segment = this.segments[this.segmentIndexOf(offset)]
      let result: ReadResult
      if (segment === undefined) {
        result = this.#readTail(Math.max(offset, this.stored), options)
      } else {
        try {
          result = await this.host.readAhead.read(segment, offset, options, options.borrowsFrom === FileShard.prototype.read)
          if (this.options.cipher !== undefined) handOver(result, this)
        } catch (error) {
          if (!segment.dropped) throw error
          // Retention or compaction took the segment while it was read.
          const refusal = this.readRefusal(offset)
          if (refusal !== undefined) throw refusal
          continue
        }
      }
      if (result.batches.length > 0 || result.nextOffset >= this.committed) return result
      offset = result.nextOffset
      await untilNextTurnOf("storage.file-shard")
    }
  }

  /** Index of the first segment that ends past `offset`. */
  segmentIndexOf(offset: number): number {
    let low = 0
    let high = this.segments.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.segments[middle].endOffset > offset) high = middle
      else low = middle + 1
    }
    return low
  }

  trim(offset: number, options?: TrimOptions): Effect.Effect<void, StorageError> {
    return awaitCallback<void, StorageError>((resume) => {
      const error = this.host.refusal()
      if (error !== undefined && error.reason !== "full") return resume(Effect.fail(error))
      const done: AppendCallback = (failure) =>
        resume(failure === undefined || failure.reason === "full" ? Effect.void : Effect.fail(failure))
      this.moveStart(offset, done, options?.isJournaled === true ? this.options.durability : "fsync")
    })
  }

  /** Moves the start, in memory at once and in the log as soon as it takes entries. */
  moveStart(offset: number, done?: AppendCallback, durability: Durability = "fsync"): void {
    const to = Math.min(offset, this.committed)
    if (to <= this.start || this.removed) {
      done?.(undefined, to)
      return
    }
    this.trimNow(to)
    const payload = Buffer.alloc(8)
    payload.writeBigInt64BE(BigInt(to))
    this.host.log(new LogEntry(frameKind.trimmed, this, payload, durability, to, to, done))
    // Without space there is no telling when that is; the next catalog has it anyway.
    if (this.host.refusal()?.reason === "full") done?.(undefined, to)
  }

  /** Moves the start and lets go of what lies before, in memory. */
  trimNow(offset: number): void {
    this.beforeChange()
    this.start = Math.max(this.start, offset)
    this.host.cleanings.count++
    const count = this.segmentIndexOf(this.start)
    // A segment that grows stays until it is sealed.
    const whole = count > 0 && !this.segments[count - 1].sealed ? count - 1 : count
    if (whole > 0) this.host.discard(this.segments.splice(0, whole))
    if (this.start <= this.stored) return
    this.releaseTail(this.start)
    this.stored = this.tail.firstOffset(Math.max(this.start, this.stored))
  }

  /** Drops the batches of the tail that end at `offset` or before, and gives their memory back as soon as no flush uses it. */
  releaseTail(offset: number): void {
    const count = this.tail.indexOf(offset)
    for (let index = 0; index < count; index++) {
      if (this.flushed === undefined) giveBack(this.tail.at(index))
      else (this.#trimmed ??= []).push(this.tail.at(index))
    }
    this.tail.dropFirst(count)
  }

  /** The writes to `flushed` have ended, with or without success. */
  endFlush(): void {
    this.flushed = undefined
    for (const batch of this.#trimmed ?? []) giveBack(batch)
    this.#trimmed = undefined
  }

  /** Whole segments go. After a crash they may be back: whoever dropped them knows what in them counts. */
  drop(from: number, to: number): void {
    const gone = this.segments.filter(({ baseOffset, endOffset, sealed }) => sealed && baseOffset >= from && endOffset <= to)
    if (gone.length === 0) return
    this.beforeChange()
    this.segments = this.segments.filter((segment) => !gone.includes(segment))
    this.host.discard(gone)
  }

  /** The segments, then the committed batches of the tail, for retention. */
  *committedRuns(): Iterable<RetainedRun> {
    yield* this.segments
    yield* this.tail.runs(this.committed)
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.tryPromise({
      try: async () => {
        for (let index = 0; index < this.segments.length;) {
          const segment = this.segments[index]
          if (segment.maxTimestampMs < timestampMs) {
            index++
            continue
          }
          try {
            const offset = await this.host.reader.offsetForTimestamp(segment, timestampMs)
            if (offset !== undefined) return Math.max(offset, this.start)
            index++
          } catch (error) {
            if (!segment.dropped) throw error
            index = 0
          }
        }
        return Math.max(this.tail.offsetForTimestamp(timestampMs, this.committed) ?? this.committed, this.start)
      },
      catch: (cause) => toStorageError("finding an offset", cause)
    })
  }

  /** Forgets what was given offsets and never stored. */
  rollBack(): void {
    this.tail.dropFrom(this.committed)
    this.end = this.committed
    this.unsynced = 0
  }

  /** Takes a batch from the log at the start. Returns false where it does not follow what is there. */
  replay(batch: Uint8Array): boolean {
    const baseOffset = batchBaseOffset(batch)
    const endOffset = batchEndOffset(batch)
    if (endOffset <= this.end) return true
    // An earlier start found the log ending before the shard's start, and went on there.
    if (baseOffset > this.end && baseOffset <= this.start) this.#skipTo(baseOffset)
    if (baseOffset !== this.end) return false
    if (this.tail.count === 0) {
      this.host.dirty(this)
      // Else each restart would put off the end of the segment.
      this.tailSinceMs = Math.min(this.tailSinceMs, Math.max(batchMaxTimestampMs(batch), 0))
    }
    this.tail.push(batch)
    this.end = endOffset
    this.committed = endOffset
    return true
  }

  /** The log has been replayed. What a power loss took of unsynced batches cannot be before the start: there it is gone anyway. */
  replayed(): void {
    if (this.end < this.start) this.#skipTo(this.start)
  }

  #skipTo(offset: number): void {
    this.beforeChange()
    this.tail.dropFirst(this.tail.count)
    this.stored = offset
    this.committed = offset
    this.end = offset
  }
}
