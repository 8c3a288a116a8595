/**
 * A shard that can be moved to another engine while it is in use: whoever has it goes on with it.
 *
 * Invariant: while the last records are copied, appends are held back. They have their offsets, and go to whichever engine has the shard
 * then; what that one refuses is refused, with all that follows it.
 */
import { passBorrowing } from "../batches/BorrowedRead.js"
import { ForwardingShard } from "../shards/ForwardingShard.js"
import { batchLastOffsetDelta, setBaseOffset, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import type { PartitionForks } from "@effectmq/schemas/state/PartitionForks"
import * as Effect from "effect/Effect"
import type { AppendCallback, ForkSlot, ReadOptions, ReadResult, Shard, StoredOptions } from "../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../StorageError.js"
import { definiteError } from "../WriteOutcome.js"
import { type Cleanings, WrapperCleanings } from "../shards/WrapperCleanings.js"

const heldBytesMax = 64 * 1024 * 1024

type BatchKind = "fresh" | "stored"

interface HeldAppend {
  readonly batch: Uint8Array
  readonly kind: BatchKind
  readonly baseOffset: number
  readonly done: AppendCallback
}

interface Held {
  readonly appends: Array<HeldAppend>
  endOffset: number
  bytes: number
}

type Listener = (committedOffset: number) => void

/** Counts the moves between engines. A reader that still has the former engine's counter then asks the shard for its new one. */
const moves = new WrapperCleanings()

export class MovableShard extends ForwardingShard {
  private held: Held | undefined
  /** The last value that was written to the `ForkSlot`. The current engine may have no such slot, while the next engine needs the value. */
  private forks: PartitionForks | undefined
  /** Absent while there is none, because most partitions of a large node are idle. */
  private subscriptions: Set<{ readonly listener: Listener; stop: () => void }> | undefined

  /** The shard of the engine that has it now. */
  get current(): Shard {
    return this.shard
  }

  override endOffset(): number {
    return this.held?.endOffset ?? this.shard.endOffset()
  }

  cleanings(): Cleanings | undefined {
    return moves.over(this.shard)
  }

  override forkSlot(): ForkSlot {
    return {
      read: () => this.shard.forkSlot?.()?.read(),
      write: (forks) =>
        Effect.suspend(() => {
          this.forks = forks
          return this.shard.forkSlot?.()?.write(forks) ?? Effect.void
        })
    }
  }

  /** Stores the forks with the copy, if its engine keeps forks. */
  copyForksTo(copy: Shard): Effect.Effect<void, StorageError> {
    const forks = this.forks ?? this.forkSlot().read()
    return (forks && copy.forkSlot?.()?.write(forks)) ?? Effect.void
  }

  override isCongested(): boolean {
    return this.held !== undefined || this.shard.isCongested?.() === true
  }

  override append(batch: Uint8Array, done: AppendCallback): number {
    return this.held === undefined ? this.shard.append(batch, done) : this.hold(this.held, batch, "fresh", done)
  }

  override appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    return this.held === undefined ? super.appendStored(batch, done, options) : this.hold(this.held, batch, "stored", done)
  }

  override read(fromOffset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    return Effect.suspend(() => {
      const { shard } = this
      return Effect.catchIf(
        shard.read(fromOffset, passBorrowing(options, MovableShard.prototype.read, shard)),
        // The engine that it was read from has it no more.
        () => shard !== this.shard,
        () => this.read(fromOffset, options)
      )
    })
  }

  override onCommitted(listener: Listener): () => void {
    const subscription = { listener, stop: this.shard.onCommitted(listener) }
    this.subscriptions ??= new Set()
    this.subscriptions.add(subscription)
    return () => {
      if (this.subscriptions?.delete(subscription) !== true) return
      if (this.subscriptions.size === 0) this.subscriptions = undefined
      subscription.stop()
    }
  }

  override offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.suspend(() => {
      const { shard } = this
      return Effect.catchIf(
        shard.offsetForTimestamp(timestampMs),
        () => shard !== this.shard,
        () => this.offsetForTimestamp(timestampMs)
      )
    })
  }

  /** Appends are held back from now on. */
  holdAppends(): void {
    this.held = { appends: [], endOffset: this.shard.endOffset(), bytes: 0 }
  }

  /** The shard lies here now, and takes what was held back. */
  releaseTo(shard: Shard): void {
    if (shard !== this.shard) {
      const before = this.shard
      this.shard = shard
      moves.count++
      for (const each of this.subscriptions ?? []) {
        each.stop()
        each.stop = shard.onCommitted(each.listener)
      }
      // Trimmed meanwhile.
      if (before.startOffset() > shard.startOffset()) Effect.runFork(shard.trim(before.startOffset()))
    }
    const appends = this.held?.appends ?? []
    this.held = undefined
    for (const [index, { baseOffset, batch, done, kind }] of appends.entries()) {
      const refuseFrom = (first: number, error: StorageError) => {
        for (const each of appends.slice(first)) each.done(error, -1)
      }
      if (shard.endOffset() !== baseOffset) {
        const error = definiteError({ reason: "io", message: "what was appended before it could not be stored" })
        queueMicrotask(() => refuseFrom(index, error))
        return
      }
      let isRefused = false
      const told: AppendCallback = (error, offset) => {
        done(error, offset)
        if (isRefused && error !== undefined) refuseFrom(index + 1, error)
      }
      isRefused = (kind === "fresh" ? shard.append(batch, told) : super.appendStored(batch, told)) < 0
      if (isRefused) return
    }
  }

  private hold(held: Held, batch: Uint8Array, kind: BatchKind, done: AppendCallback): number {
    const problem = validateBatch(batch, 0, batch.length, kind)
    const error =
      problem !== undefined
        ? definiteError({ reason: "malformed", message: `invalid record batch: ${problem}` })
        : held.bytes > heldBytesMax
          ? definiteError({ reason: "full", message: "the shard is being moved, and its write buffer is full" })
          : undefined
    if (error !== undefined) {
      queueMicrotask(() => done(error, -1))
      return -1
    }
    const baseOffset = held.endOffset
    setBaseOffset(batch, baseOffset)
    held.endOffset += batchLastOffsetDelta(batch) + 1
    held.bytes += batch.length
    held.appends.push({ batch, kind, baseOffset, done })
    return baseOffset
  }
}
