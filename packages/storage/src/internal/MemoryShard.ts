/**
 * A shard that is only in memory. What is appended is committed before the microtask queue is done.
 */
import { withKeyTest } from "../KeyPatterns.js"
import {
  batchEndOffset,
  batchLastOffsetDelta,
  batchMaxTimestampMs,
  setBaseOffset,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { type AppendCallback, type ReadOptions, type ReadResult, retains, type Shard, type ShardOptions } from "../Shard.js"
import { OffsetOutOfRange, StorageError, type StorageErrorReason } from "../StorageError.js"
import { BatchTail } from "./BatchTail.js"
import { CompactionPass } from "./compaction/CompactionPass.js"
import { dueCompactionEnd } from "./compaction/CompactionPolicy.js"
import { retentionCut } from "./Retention.js"

/** What a shard needs of its engine. */
export interface MemoryHost {
  readonly batchBytesMax: number
  /** Bytes that all shards may hold together. */
  readonly bytesMax: number
  /** Bytes that all shards hold. */
  bytes: number
  closed: boolean
  /** Retention of all shards at once, when they hold too much. */
  makeRoom(): void
  /** Calls back once the current code is done. */
  soon(shard: MemoryShard, entry: MemoryEntry): void
}

export interface MemoryEntry {
  readonly baseOffset: number
  readonly endOffset: number
  readonly done: AppendCallback
}

export class MemoryShard implements Shard {
  readonly #tail = new BatchTail()
  removed = false
  toldInRound = 0
  #start = 0
  #committed = 0
  #end = 0
  /** What lies before was left by a compaction. */
  cleanEnd = 0
  tombstonesDueMs: number | undefined
  #listeners: Array<(committedOffset: number) => void> = []

  constructor(
    readonly host: MemoryHost,
    readonly id: ShardId,
    public options: ShardOptions
  ) {}

  startOffset(): number {
    return this.#start
  }

  committedOffset(): number {
    return this.#committed
  }

  endOffset(): number {
    return this.#end
  }

  sizeBytes(): number {
    return this.#tail.sizeBytes
  }

  append(batch: Uint8Array, done: AppendCallback): number {
    return this.#append(batch, done, "fresh")
  }

  appendStored(batch: Uint8Array, done: AppendCallback): number {
    return this.#append(batch, done, "stored")
  }

  #append(batch: Uint8Array, done: AppendCallback, kind: "fresh" | "stored"): number {
    const refusal = this.#refusal(batch, kind)
    if (refusal !== undefined) {
      const error = new StorageError(refusal)
      queueMicrotask(() => done(error, -1))
      return -1
    }
    const baseOffset = this.#end
    setBaseOffset(batch, baseOffset)
    this.#end = baseOffset + batchLastOffsetDelta(batch) + 1
    this.#tail.push(batch)
    this.host.bytes += batch.length
    this.host.soon(this, { baseOffset, endOffset: this.#end, done })
    return baseOffset
  }

  #refusal(
    batch: Uint8Array,
    kind: "fresh" | "stored"
  ): { readonly reason: StorageErrorReason; readonly message: string } | undefined {
    const { batchBytesMax, bytesMax } = this.host
    if (this.removed || this.host.closed) return { reason: "closed", message: "the shard or its engine is closed" }
    if (batch.length > batchBytesMax) return { reason: "too-large", message: `a batch has at most ${batchBytesMax} bytes` }
    const problem = validateBatch(batch, 0, batch.length, kind)
    if (problem !== undefined) return { reason: "malformed", message: `no valid record batch: ${problem}` }
    if (this.host.bytes + batch.length > bytesMax) this.host.makeRoom()
    if (this.host.bytes + batch.length > bytesMax)
      return { reason: "full", message: `the memory engine holds at most ${bytesMax} bytes` }
    return undefined
  }

  commit(entry: MemoryEntry): void {
    this.#committed = entry.endOffset
  }

  tell(guard: (run: () => void) => void): void {
    for (const listener of this.#listeners) guard(() => listener(this.#committed))
  }

  read(fromOffset: number, given: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    const options = withKeyTest(given)
    const attempt: Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> = Effect.suspend(() => {
      if (this.removed) return Effect.fail(new StorageError({ reason: "closed", message: "the shard was removed" }))
      if (fromOffset < this.#start || fromOffset > this.#committed || !Number.isInteger(fromOffset)) {
        return Effect.fail(
          new OffsetOutOfRange({ offset: fromOffset, startOffset: this.#start, committedOffset: this.#committed })
        )
      }
      const result = this.#tail.read(fromOffset, this.#committed, options)
      if (result.batches.length > 0 || result.nextOffset >= this.#committed) return Effect.succeed(result)
      return Effect.zipRight(Effect.yieldNow(), this.read(Math.max(result.nextOffset, this.#start), options))
    })
    return attempt
  }

  onCommitted(listener: (committedOffset: number) => void): () => void {
    this.#listeners = [...this.#listeners, listener]
    return () => {
      this.#listeners = this.#listeners.filter((one) => one !== listener)
    }
  }

  trim(offset: number): Effect.Effect<void> {
    return Effect.sync(() => this.trimNow(offset))
  }

  trimNow(offset: number): void {
    this.#start = Math.max(this.#start, Math.min(offset, this.#committed))
    const before = this.#tail.sizeBytes
    // All that end at the start or before.
    this.#tail.dropFirst(this.#tail.indexOf(this.#start))
    this.host.bytes += this.#tail.sizeBytes - before
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number> {
    return Effect.sync(() =>
      Math.max(this.#start, this.#tail.offsetForTimestamp(timestampMs, this.#committed) ?? this.#committed)
    )
  }

  *#runs(): Iterable<{ endOffset: number; sizeBytes: number; maxTimestampMs: number }> {
    for (let index = 0; index < this.#tail.count; index++) {
      const batch = this.#tail.at(index)
      const endOffset = batchEndOffset(batch)
      if (endOffset > this.#committed) return
      yield { endOffset, sizeBytes: batch.length, maxTimestampMs: batchMaxTimestampMs(batch) }
    }
  }

  /** Applies retention by age and size. */
  retain(nowMs: number): void {
    const { retentionMs, retentionBytes, cleanup } = this.options
    if (!retains(cleanup) || (retentionMs === undefined && retentionBytes === undefined)) return
    const cut = retentionCut(this.#runs(), this.#tail.sizeBytes, { retentionMs, retentionBytes, nowMs })
    if (cut !== undefined) this.trimNow(cut)
  }

  /** Leaves only the newest committed record of every key, where that is due. */
  async compact(which: "due" | "all", tombstoneRetentionMs: number, nowMs: number): Promise<void> {
    const limit = await dueCompactionEnd(this, this.#runs(), which, nowMs)
    if (limit === undefined) return
    const sources = Array.from({ length: this.#tail.indexOf(limit) }, (_, index) => this.#tail.at(index))
    const pass = new CompactionPass({ cleanEnd: this.cleanEnd, nowMs, tombstoneRetentionMs })
    for (const batch of sources) await pass.note(batch)
    const kept: Array<Uint8Array> = []
    for (const batch of sources) {
      const left = await pass.filter(batch)
      if (left !== undefined) kept.push(left)
    }
    if (this.removed) return
    const before = this.#tail.sizeBytes
    const batches = kept.filter((batch) => batchEndOffset(batch) > this.#start)
    for (let index = this.#tail.indexOf(limit); index < this.#tail.count; index++) batches.push(this.#tail.at(index))
    this.#tail.replace(batches)
    this.cleanEnd = pass.endOffset
    this.tombstonesDueMs = pass.tombstonesDueMs
    this.host.bytes += this.#tail.sizeBytes - before
  }

  remove(): void {
    this.removed = true
    this.host.bytes -= this.#tail.sizeBytes
    this.#tail.replace([])
  }
}
