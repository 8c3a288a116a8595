/**
 * A shard whose appends may carry source ids. A record whose id the shard has stored before is left out, and counts as stored.
 *
 * Invariants
 * - Batches reach the shard in the order of their appends, also while one of them waits for its ids to be durable.
 * - If the ids of a batch cannot be written, it fails, and so do the batches that wait behind it.
 */
import { batchEndOffset, batchLayout, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import { compressBatch } from "@effectmq/storage/topics/TopicCompression"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import type { DestinationSources, SourcedAppend } from "./DestinationSources.js"
import { CopiedSources } from "./CopiedSources.js"
import { adoptCopied, streamByPartition } from "./streamSources.js"
import type { BatchSourceIds, SourceId } from "./SourceId.js"
import type { Written } from "../tables/StateTable.js"

/** A plain `Shard` is one too: it ignores the ids, and stores repeats. */
export interface SourcedShard extends Shard {
  /** The ids that it has stored. */
  readonly sources?: DestinationSources
  /** The result is only a lower bound of the base offset, or -1 for a refusal. `done` gets the base offset -1 if a record was left out. */
  append(batch: Uint8Array, done: AppendCallback, sourceIds?: BatchSourceIds): number
}

interface Waiting {
  readonly batch: Uint8Array
  readonly done: AppendCallback
  readonly sourced: SourcedAppend | undefined
}

const codecBits = 7
const waitingBytesMax = 64 * 1024 * 1024
const tooManyWaiting = definiteError({ reason: "full", message: "too many records are waiting for their source ids" })

/** Returns undefined if no record is left. */
const without = (batch: Uint8Array, indexes: ReadonlySet<number>): Uint8Array | undefined => {
  const builder = new RecordBatchBuilder()
  let index = 0
  forEachRecord(decompressBatch(batch), (record) => {
    if (!indexes.has(index++)) builder.append(record.timestampMs, record.key, record.value, record.encodedHeaders())
  })
  if (builder.count === 0) return undefined
  const attributes = (batch[batchLayout.attributes] << 8) | (batch[batchLayout.attributes + 1] & ~codecBits)
  const header = readBatchHeader(batch)
  return compressBatch(builder.finish({ ...header, attributes }), { codec: header.compression, level: undefined })
}

export class DeduplicatingShard extends ForwardingShard implements SourcedShard {
  private waiting: Array<Waiting> = []
  private waitingBytes = 0
  /** How many batches have begun to wait, and how many have ended it. */
  private enteredCount = 0
  private leftCount = 0
  private copied: CopiedSources | undefined

  private constructor(
    shard: Shard,
    private readonly engineName: string,
    readonly sources: DestinationSources,
    private readonly copiedUntil: () => number,
    /** For a stream: the ids of its partition. */
    private readonly ofPartition?: DestinationSources
  ) {
    super(shard, shard.id)
  }

  /** `copiedUntil` returns the end of the records that a mirror has copied, once it has ended, and otherwise 0. */
  static open(
    shard: Shard,
    engineName: string,
    sources: DestinationSources,
    copiedUntil = () => 0
  ): Effect.Effect<DeduplicatingShard, StorageError> {
    return Effect.map(sources.recover(shard, true), () => new DeduplicatingShard(shard, engineName, sources, copiedUntil))
  }

  /** As `open`, for a stream. `partition` is the same shard as its other writers and a mirror use it. */
  static openStream(
    shard: Shard,
    engineName: string,
    sources: DestinationSources,
    partition: SourcedShard | undefined
  ): Effect.Effect<DeduplicatingShard, StorageError> {
    if (!(partition instanceof DeduplicatingShard)) return DeduplicatingShard.open(shard, engineName, sources)
    return Effect.map(sources.recover(shard, true), () => {
      streamByPartition.set(partition.sources, sources)
      return new DeduplicatingShard(shard, engineName, sources, partition.copiedUntil, partition.sources)
    })
  }

  /** Succeeds when every batch that is waiting now has reached the shard or has failed. */
  readonly drain: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    for (const count = this.enteredCount; this.leftCount < count;) yield* Effect.sleep(5)
  })

  override isCongested(): boolean {
    return this.waitingBytes > waitingBytesMax / 4 || super.isCongested()
  }

  override append(batch: Uint8Array, done: AppendCallback, sourceIds?: BatchSourceIds): number {
    if (sourceIds === undefined && this.waiting.length === 0) return super.append(batch, done)
    if (this.waitingBytes > waitingBytesMax) {
      queueMicrotask(() => done(tooManyWaiting, -1))
      return -1
    }
    if (sourceIds === undefined) return this.submit({ batch, done, sourced: undefined })
    const { sources } = this
    this.followMirror()
    const fresh: Array<SourceId> = []
    const repeats = new Set<number>()
    for (const [index, sourceId] of sourceIds.entries()) {
      if (sourceId === undefined) continue
      const isRepeat = sources.isRepeat(sourceId)
      if (this.copied?.admit(sourceId, isRepeat) ?? !isRepeat) {
        sources.claim(sourceId)
        fresh.push(sourceId)
      } else repeats.add(index)
    }
    if (repeats.size === 0) return this.appendFresh(batch, fresh, done)
    const rest = without(batch, repeats)
    let openCount = repeats.size + 1
    let failure: StorageError | undefined
    const answered: Written = (error) => {
      failure ??= error
      // Some of the records may be stored, even if others are not.
      if (--openCount === 0) done(failure && withUnknownOutcome(failure), -1)
    }
    for (const index of repeats) sources.whenStored(sourceIds[index] as SourceId, answered)
    if (rest !== undefined) return this.appendFresh(rest, fresh, answered)
    queueMicrotask(() => answered(undefined))
    return this.endOffset()
  }

  private followMirror(): void {
    const until = this.copiedUntil()
    if (until === (this.copied?.until ?? 0)) return
    if (this.ofPartition !== undefined) adoptCopied(this.sources, this.ofPartition, until)
    this.copied = until === 0 ? undefined : new CopiedSources(this.sources.batchesByNumber, until)
  }

  private appendFresh(batch: Uint8Array, sourceIds: Array<SourceId>, done: AppendCallback): number {
    if (sourceIds.length === 0) return this.submit({ batch, done, sourced: undefined })
    const { engineName, sources } = this
    const ready: Written = (error) => (error === undefined ? this.proceed() : this.failFrom(sourced, error))
    const sourced = sources.begin(sourceIds, batch, this.endOffset(), engineName, ready)
    // The shard owns the batch from its append on.
    const offsetCount = batchEndOffset(batch) - readBatchHeader(batch).baseOffset
    const ended: AppendCallback = (error, baseOffset) => {
      sources.end(sourced, error, baseOffset + offsetCount)
      done(error, baseOffset)
    }
    return this.submit({ batch, done: ended, sourced })
  }

  private submit(append: Waiting): number {
    if (this.waiting.length === 0 && append.sourced?.isReady !== false) return super.append(append.batch, append.done)
    this.waiting.push(append)
    this.waitingBytes += append.batch.length
    this.enteredCount++
    return this.endOffset()
  }

  private proceed(): void {
    const firstUnready = this.waiting.findIndex(({ sourced }) => sourced?.isReady === false)
    const ready = this.take(0, firstUnready < 0 ? this.waiting.length : firstUnready)
    for (const { batch, done } of ready) super.append(batch, done)
  }

  private failFrom(sourced: SourcedAppend, { message, reason }: StorageError): void {
    const error = new StorageError({ reason, isOutcomeUnknown: false, message: `the source ids were not stored: ${message}` })
    const first = this.waiting.findIndex((one) => one.sourced === sourced)
    for (const { done } of this.take(first, this.waiting.length - first)) done(error, -1)
  }

  private take(start: number, count: number): ReadonlyArray<Waiting> {
    const taken = this.waiting.splice(start, count)
    for (const { batch } of taken) this.waitingBytes -= batch.length
    this.leftCount += taken.length
    return taken
  }
}
