/**
 * A shard that passes every call on to another: the base of those that change only some.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { passBorrowing } from "../batches/BorrowedRead.js"
import type { AppendCallback, ForkSlot, ReadOptions, ReadResult, Shard, SnapshotSlot } from "../Shard.js"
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

  append(batch: Uint8Array, done: AppendCallback): number {
    return this.shard.append(batch, done)
  }

  appendStored(batch: Uint8Array, done: AppendCallback): number {
    return this.shard.appendStored === undefined ? this.shard.append(batch, done) : this.shard.appendStored(batch, done)
  }

  read(fromOffset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    return this.shard.read(fromOffset, passBorrowing(options, ForwardingShard.prototype.read, this.shard))
  }

  onCommitted(listener: (committedOffset: number) => void): () => void {
    return this.shard.onCommitted(listener)
  }

  trim(offset: number): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => this.shard.trim(offset))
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
