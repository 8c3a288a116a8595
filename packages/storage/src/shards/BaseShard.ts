/**
 * What the shards of all engines share: offsets, the checks of appends and reads, and the listeners for commits.
 *
 * Invariant: start <= committed <= end.
 */
import { batchEndOffset, setBaseOffset, validateBatch } from "@effectmq/schemas/record/RecordBatch"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { isChecked } from "../batches/CheckedBatch.js"
import { batchOverheadBytes, isEncryptedBatch } from "../encryption/Envelope.js"
import type { AppendCallback, ShardOptions, StoredOptions } from "../Shard.js"
import { OffsetOutOfRange, type StorageError } from "../StorageError.js"
import { definiteError } from "../WriteOutcome.js"
import { guard } from "./guard.js"

/** `stored`: out of another shard, where compaction may have taken records. */
type BatchKind = "fresh" | "stored"

export const removedError = () => definiteError({ reason: "closed", message: "the shard was removed" })

export abstract class BaseShard {
  // The constructor assigns the numbers that can grow large. V8 would reserve a field that is declared as 0 for small integers, and
  // after the first time or large offset in one shard it would convert every other shard. That takes 400 ms for 100,000 of them.
  start: number
  committed: number
  end: number
  removed = false
  tombstonesDueMs: number | undefined
  /** See `Shard.holdRetention`. */
  keptFrom: (() => number) | undefined
  #notified: number
  #listeners: ReadonlyArray<(committedOffset: number) => void> = []

  constructor(
    readonly id: ShardId,
    public options: ShardOptions,
    private readonly batchBytesMax: number
  ) {
    this.start = this.committed = this.end = 0
    this.#notified = -1
  }

  /** Why the engine does not take a valid batch of this size now. */
  protected abstract refusal(sizeBytes: number): StorageError | undefined

  /** Begins to store a batch that has the offsets from `baseOffset` to `end`. */
  protected abstract store(batch: Uint8Array, baseOffset: number, done: AppendCallback, options?: StoredOptions): void

  startOffset(): number {
    return this.start
  }

  committedOffset(): number {
    return this.committed
  }

  endOffset(): number {
    return this.end
  }

  appendBytesMax(): number {
    return this.batchBytesMax
  }

  holdRetention(keptFrom: () => number): void {
    this.keptFrom = keptFrom
  }

  append(batch: Uint8Array, done: AppendCallback): number {
    return this.#append(batch, done, "fresh")
  }

  appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    return this.#append(batch, done, "stored", options)
  }

  #append(batch: Uint8Array, done: AppendCallback, kind: BatchKind, options?: StoredOptions): number {
    const error = this.#batchRefusal(batch, kind) ?? this.refusal(batch.length)
    if (error !== undefined) {
      queueMicrotask(() => done(error, -1))
      return -1
    }
    const baseOffset = this.end
    setBaseOffset(batch, baseOffset)
    this.end = batchEndOffset(batch)
    this.store(batch, baseOffset, done, options)
    return baseOffset
  }

  #batchRefusal(batch: Uint8Array, kind: BatchKind): StorageError | undefined {
    if (this.removed) return removedError()
    if (batch.length > this.batchBytesMax + (isEncryptedBatch(batch) ? batchOverheadBytes : 0)) {
      return definiteError({ reason: "too-large", message: `a batch has at most ${this.batchBytesMax} bytes` })
    }
    if (isChecked(batch)) return undefined
    const problem = validateBatch(batch, 0, batch.length, kind)
    return problem && definiteError({ reason: "malformed", message: `invalid record batch: ${problem}` })
  }

  protected readRefusal(offset: number): StorageError | OffsetOutOfRange | undefined {
    if (this.removed) return removedError()
    if (offset >= this.start && offset <= this.committed && Number.isInteger(offset)) return undefined
    return new OffsetOutOfRange({ offset, startOffset: this.start, committedOffset: this.committed })
  }

  onCommitted(listener: (committedOffset: number) => void): () => void {
    this.#listeners = [...this.#listeners, listener]
    return () => {
      this.#listeners = this.#listeners.filter((one) => one !== listener)
    }
  }

  /** Calls the listeners if the committed offset has moved since the last time, and says whether it has. */
  notify(): boolean {
    if (this.#notified === this.committed) return false
    this.#notified = this.committed
    for (const listener of this.#listeners) guard(() => listener(this.committed))
    return true
  }
}
