/**
 * A replicated shard, as the owner uses it: writes go through the journal, reads to the primary's copy.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Operation } from "@effectmq/schemas/journal/JournalEntry"
import { batchBaseOffset, batchEndOffset, setBaseOffset, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { passBorrowing } from "@effectmq/storage/batches/BorrowedRead"
import { giveBack } from "@effectmq/storage/batches/LentBatch"
import type { AppendCallback, ReadOptions, ReadResult, Shard, StoredOptions } from "@effectmq/storage/Shard"
import { OffsetOutOfRange, type StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import { placeOf, toJson } from "../storageCalls.js"

export type Done = (error: StorageError | undefined) => void

export interface JournalWriter {
  readonly failure: StorageError | undefined
  /** Why no append is taken now. */
  refusal(): StorageError | undefined
  isCongested(): boolean
  /** As `Shard.roomBytes`, for all replicas. */
  roomBytes(): number
  /** Callbacks come in order, and never within the call. `canWait` is as in `StoredOptions`. */
  submit(operation: Operation, done: Done, canWait?: boolean): void
  /** Runs the task once, after the callbacks of all operations that were committed together. */
  afterCallbacks(task: () => void): void
  /** Absent where the copy is another node's. */
  damaged?(key: string): void
}

const removed = definiteError({ reason: "closed", message: "the shard was removed" })

export type ShardCopy = Pick<
  Shard,
  | "startOffset"
  | "committedOffset"
  | "localStartOffset"
  | "tieredEndOffset"
  | "tieredTimestampMsMax"
  | "sizeBytes"
  | "holdRetention"
  | "read"
  | "offsetForTimestamp"
>

export const submitted = (writer: JournalWriter, operation: Operation): Effect.Effect<void, StorageError> =>
  awaitCallback((resume) => writer.submit(operation, (error) => resume(error === undefined ? Effect.void : Effect.fail(error))))

export class JournalShard implements Shard {
  readonly id: ShardId
  isRemoved = false
  private start = 0
  /** The copy is ahead of it until the callbacks have run. */
  private committed: number
  private end: number
  /** Counts the times that offsets were taken back. */
  private run = 0
  private listeners: ReadonlyArray<(committedOffset: number) => void> = []

  constructor(
    private readonly key: string,
    private readonly copy: ShardCopy,
    private readonly writer: JournalWriter,
    private readonly batchBytesMax: number
  ) {
    this.id = placeOf(key).id
    this.committed = this.end = copy.committedOffset()
  }

  startOffset(): number {
    return Math.min(Math.max(this.start, this.copy.startOffset()), this.committed)
  }

  committedOffset(): number {
    return this.committed
  }

  endOffset(): number {
    return this.end
  }

  localStartOffset(): number {
    return this.copy.localStartOffset?.() ?? this.copy.startOffset()
  }

  tieredTimestampMsMax(): number {
    return this.copy.tieredTimestampMsMax?.() ?? -1
  }

  tieredEndOffset(): number {
    return this.copy.tieredEndOffset?.() ?? 0
  }

  /** Only the primary applies retention, and the other replicas follow it. */
  holdRetention(keptFrom: () => number): void {
    this.copy.holdRetention?.(keptFrom)
  }

  sizeBytes(): number {
    return this.copy.sizeBytes()
  }

  roomBytes(): number {
    return this.writer.roomBytes()
  }

  isCongested(): boolean {
    return this.writer.isCongested()
  }

  copiesBatches(): boolean {
    return true
  }

  appendBytesMax(): number {
    return this.batchBytesMax
  }

  append(batch: Uint8Array, done: AppendCallback): number {
    return this.take(batch, done, "fresh")
  }

  appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    return this.take(batch, done, "stored", options?.canWait)
  }

  read(offset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    return Effect.suspend((): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> => {
      if (this.isRemoved) return Effect.fail(removed)
      if (offset < this.start || offset > this.committed) {
        return Effect.fail(new OffsetOutOfRange({ offset, startOffset: this.startOffset(), committedOffset: this.committed }))
      }
      return Effect.mapBoth(this.copy.read(offset, passBorrowing(options, JournalShard.prototype.read, this.copy)), {
        onSuccess: (result) =>
          result.nextOffset <= this.committed
            ? result
            : { batches: result.batches.filter((batch) => batchBaseOffset(batch) < this.committed), nextOffset: this.committed },
        onFailure: (error) => {
          if (error._tag === "StorageError" && error.reason === "corrupt") this.writer.damaged?.(this.key)
          return error
        }
      })
    })
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.map(this.copy.offsetForTimestamp(timestampMs), (offset) =>
      Math.min(Math.max(offset, this.start), this.committed)
    )
  }

  onCommitted(listener: (committedOffset: number) => void): () => void {
    this.listeners = [...this.listeners, listener]
    return () => {
      this.listeners = this.listeners.filter((one) => one !== listener)
    }
  }

  trim(offset: number): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      const to = Math.min(offset, this.committed)
      if (this.isRemoved || to <= this.start) return Effect.void
      this.start = to
      return submitted(this.writer, { kind: "trim", key: this.key, payload: toJson(to) })
    })
  }

  drop(from: number, to: number): void {
    if (!this.isRemoved) this.writer.submit({ kind: "drop", key: this.key, payload: toJson([from, to]) }, () => {})
  }

  private take(batch: Uint8Array, done: AppendCallback, kind: "fresh" | "stored", canWait?: boolean): number {
    const refusal = this.writer.refusal() ?? this.problemOf(batch, kind)
    if (refusal !== undefined) {
      queueMicrotask(() => done(refusal, -1))
      return -1
    }
    const { end: baseOffset, run } = this
    setBaseOffset(batch, baseOffset)
    const endOffset = (this.end = batchEndOffset(batch))
    const finished: Done = (error) => {
      if (error !== undefined) {
        // All appends behind it fail too. One that their callbacks make gets the first free offset.
        if (run === this.run) {
          this.run++
          this.end = this.committed
        }
        return done(error, -1)
      }
      this.committed = endOffset
      this.writer.afterCallbacks(this.notify)
      done(undefined, baseOffset)
      giveBack(batch)
    }
    this.writer.submit({ kind: "append", key: this.key, payload: batch }, finished, canWait)
    return baseOffset
  }

  /** A committed batch that the engine refuses would stop the whole group. */
  private problemOf(batch: Uint8Array, kind: "fresh" | "stored"): StorageError | undefined {
    if (this.isRemoved) return removed
    if (batch.length > this.batchBytesMax) {
      return definiteError({ reason: "too-large", message: `a batch has at most ${this.batchBytesMax} bytes` })
    }
    const problem = validateBatch(batch, 0, batch.length, kind)
    return problem && definiteError({ reason: "malformed", message: `invalid record batch: ${problem}` })
  }

  private readonly notify = (): void => {
    for (const listener of this.listeners) listener(this.committed)
  }
}
