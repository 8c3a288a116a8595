/**
 * A shard that passes every call on to another: the base of those that change only some.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { passBorrowing } from "../batches/BorrowedRead.js"
import type {
  AppendCallback,
  CopyOptions,
  ForkSlot,
  ReadOptions,
  ReadResult,
  Shard,
  SnapshotSlot,
  StoredOptions
} from "../Shard.js"
import { appendStored } from "./appendStored.js"
import type { OffsetOutOfRange, StorageError } from "../StorageError.js"

export class ForwardingShard implements Shard {
  constructor(
    protected shard: Shard,
    readonly id: ShardId
  ) {}

  startOffset(): number {
    return this.shard.startOffset()
  }

  committedOffset(): number {
    return this.shard.committedOffset()
  }

  endOffset(): number {
    return this.shard.endOffset()
  }

  localStartOffset(): number {
    return this.shard.localStartOffset?.() ?? this.shard.startOffset()
  }

  tieredTimestampMsMax(): number {
    return this.shard.tieredTimestampMsMax?.() ?? -1
  }

  tieredEndOffset(): number {
    return this.shard.tieredEndOffset?.() ?? 0
  }

  compactedOffset(): number {
    return this.shard.compactedOffset?.() ?? this.shard.committedOffset()
  }

  snapshotSlot(): SnapshotSlot | undefined {
    return this.shard.snapshotSlot?.()
  }

  forkSlot(): ForkSlot | undefined {
    return this.shard.forkSlot?.()
  }

  sizeBytes(): number {
    return this.shard.sizeBytes()
  }

  roomBytes(): number {
    return this.shard.roomBytes?.() ?? Number.POSITIVE_INFINITY
  }

  isCongested(): boolean {
    return this.shard.isCongested?.() === true
  }

  expedite(): void {
    this.shard.expedite?.()
  }

  copiesBatches(): boolean {
    return this.shard.copiesBatches?.() === true
  }

  appendBytesMax(): number | undefined {
    return this.shard.appendBytesMax?.()
  }

  /** `sourceIds` has an element for each record. A shard that recognises repeats takes them, and any other ignores them. */
  append(batch: Uint8Array, done: AppendCallback, sourceIds?: ReadonlyArray<string | undefined>): number {
    const shard: Pick<ForwardingShard, "append"> = this.shard
    return shard.append(batch, done, sourceIds)
  }

  appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    return appendStored(this.shard, batch, done, options)
  }

  read(fromOffset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    return this.shard.read(fromOffset, passBorrowing(options, ForwardingShard.prototype.read, this.shard))
  }

  onCommitted(listener: (committedOffset: number) => void): () => void {
    return this.shard.onCommitted(listener)
  }

  trim(offset: number, options?: CopyOptions): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => this.shard.trim(offset, options))
  }

  drop(from: number, to: number): void {
    this.shard.drop?.(from, to)
  }

  holdRetention(keptFrom: () => number): void {
    this.shard.holdRetention?.(keptFrom)
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return this.shard.offsetForTimestamp(timestampMs)
  }
}
