/**
 * Gathers records for one shard and appends them as one batch per tick.
 *
 * Invariants
 * - `onCommitted` is called once for every batch, in the order of appending, with its items in offset order.
 * - Items share a batch only within the engine's limit. So an item is refused as too large only if its own records are.
 */
import type { SourcedShard } from "@effectmq/eventsource/deduplication/DeduplicatingShard"
import type { SourceId } from "@effectmq/eventsource/deduplication/SourceId"
import { type BatchLimits, batchLimitsOf } from "@effectmq/storage/batches/batchLimitsOf"
import { asLent } from "@effectmq/storage/batches/FrameMemory"
import type { AppendCallback } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import { compressBatch, type TopicCompression } from "@effectmq/storage/topics/TopicCompression"
import { type FinishOptions, RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Time } from "@effectmq/runtime/clock/Time"

export class ShardWriter<T> {
  /** Asked for each batch. */
  compression: (() => TopicCompression | undefined) | undefined
  private readonly builder = new RecordBatchBuilder()
  private items: Array<T> = []
  /** Read again for each batch, because the shard may move to another engine. */
  private limits: BatchLimits | undefined
  private scheduled = false
  private readonly flushTask = () => this.flush()

  constructor(
    readonly shard: SourcedShard,
    private readonly time: Time,
    private readonly encode: (builder: RecordBatchBuilder, item: T) => void,
    private readonly onCommitted: (items: ReadonlyArray<T>, baseOffset: number, error: StorageError | undefined) => void,
    /** Told at once which offsets a batch was given; -1 where it was refused. */
    private readonly onAppended?: (items: ReadonlyArray<T>, baseOffset: number) => void,
    /** What every batch says of itself. */
    private readonly batchOptions?: FinishOptions,
    /** An item with a source id must be one record, and must share its batch only with other single records. */
    private readonly sourceIdOf?: (item: T) => SourceId | undefined
  ) {}

  append(item: T): void {
    const { builder } = this
    const { fullBytes, sharedBytesMax } = (this.limits ??= batchLimitsOf(this.shard))
    const countBefore = builder.count
    this.encode(builder, item)
    if (countBefore > 0 && builder.sizeBytes > sharedBytesMax) this.submit(builder.finishFirst(countBefore, this.batchOptions))
    this.items.push(item)
    if (builder.sizeBytes >= fullBytes) {
      this.flush()
    } else if (!this.scheduled) {
      this.scheduled = true
      this.time.afterTick(this.flushTask)
    }
  }

  /** Appends now what has gathered. */
  flush(): void {
    this.scheduled = false
    if (this.items.length > 0) this.submit(this.builder.finish(this.batchOptions))
  }

  private submit(records: Buffer): void {
    const items = this.items
    this.items = []
    this.limits = undefined
    const batch = asLent(compressBatch(records, this.compression?.()), this.shard)
    const done: AppendCallback = (error, baseOffset) => this.onCommitted(items, baseOffset, error)
    const { shard, sourceIdOf } = this
    const hasSourceIds = sourceIdOf !== undefined && items.some((item) => sourceIdOf(item) !== undefined)
    const given = hasSourceIds ? shard.append(batch, done, items.map(sourceIdOf)) : shard.append(batch, done)
    this.onAppended?.(items, given)
  }
}
