/**
 * A shard that is only in memory. What is appended is committed before the microtask queue is done.
 */
import { withKeyTest } from "../../KeyPatterns.js"
import { batchEndOffset, batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { keep } from "../../batches/LentBatch.js"
import type { AppendCallback, ReadOptions, ReadResult, Shard, ShardOptions } from "../../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { BaseShard } from "../../shards/BaseShard.js"
import { BatchTail } from "../../shards/BatchTail.js"
import { CompactionPass } from "../../compaction/CompactionPass.js"
import { dueCompactionEnd, mayNeedCompaction } from "../../compaction/CompactionPolicy.js"
import { mayNeedRetention, retentionCut } from "../../shards/Retention.js"

/** What a shard needs of its engine. */
export interface MemoryHost {
  readonly batchBytesMax: number
  /** See `Shard.cleanings`. */
  readonly cleanings: { count: number }
  /** Why the tenant may not store so many more bytes now; undefined if it may. */
  shortage(tenant: string, sizeBytes: number): string | undefined
  /** Adds to the bytes and batches that the tenant holds. */
  count(tenant: string, sizeBytes: number, batchCount: number): void
  closed: boolean
  /** Applies retention to this shard and to some others, because an append to it does not fit. */
  makeRoom(shard: MemoryShard): void
  /** Calls back once the current code is done. */
  soon(shard: MemoryShard, entry: MemoryEntry): void
}

export interface MemoryEntry {
  readonly baseOffset: number
  readonly endOffset: number
  readonly done: AppendCallback
}

export class MemoryShard extends BaseShard implements Shard {
  readonly #tail = new BatchTail()
  /** What lies before was left by a compaction. */
  cleanEnd = 0
  /** The size of the batches before `cleanEnd`. */
  #cleanBytes = 0

  constructor(
    readonly host: MemoryHost,
    id: ShardId,
    options: ShardOptions
  ) {
    super(id, options, host.batchBytesMax)
  }

  compactedOffset(): number {
    return this.cleanEnd
  }

  cleanings(): { readonly count: number } {
    return this.host.cleanings
  }

  sizeBytes(): number {
    return this.#tail.sizeBytes
  }

  protected refusal(sizeBytes: number): StorageError | undefined {
    const { host, id } = this
    if (host.closed) return definiteError({ reason: "closed", message: "the storage engine was closed" })
    if (host.shortage(id.tenant, sizeBytes) === undefined) return undefined
    host.makeRoom(this)
    const message = host.shortage(id.tenant, sizeBytes)
    return message === undefined ? undefined : definiteError({ reason: "full", message, isDeviceFault: true })
  }

  protected store(batch: Uint8Array, baseOffset: number, done: AppendCallback): void {
    keep([batch])
    this.#tail.push(batch)
    this.host.count(this.id.tenant, batch.length, 1)
    this.host.soon(this, { baseOffset, endOffset: this.end, done })
  }

  read(fromOffset: number, given: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    const options = withKeyTest(given)
    const attempt: Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> = Effect.suspend(() => {
      const refusal = this.readRefusal(fromOffset)
      if (refusal !== undefined) return Effect.fail(refusal)
      const result = this.#tail.read(fromOffset, this.committed, options)
      if (result.batches.length > 0 || result.nextOffset >= this.committed) return Effect.succeed(result)
      return Effect.andThen(Effect.yieldNow, this.read(Math.max(result.nextOffset, this.start), options))
    })
    return attempt
  }

  trim(offset: number): Effect.Effect<void> {
    return Effect.sync(() => this.trimNow(offset))
  }

  trimNow(offset: number): void {
    this.start = Math.max(this.start, Math.min(offset, this.committed))
    this.host.cleanings.count++
    const { count, sizeBytes } = this.#tail
    // All that end at the start or before.
    this.#tail.dropFirst(this.#tail.indexOf(this.start))
    this.#cleanBytes = Math.max(0, this.#cleanBytes - (sizeBytes - this.#tail.sizeBytes))
    this.host.count(this.id.tenant, this.#tail.sizeBytes - sizeBytes, this.#tail.count - count)
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number> {
    return Effect.sync(() => Math.max(this.start, this.#tail.offsetForTimestamp(timestampMs, this.committed) ?? this.committed))
  }

  mayNeedRetention(nowMs: number): boolean {
    const tail = this.#tail
    return tail.sizeBytes > 0 && mayNeedRetention(this.options, batchMaxTimestampMs(tail.at(0)), tail.sizeBytes, nowMs)
  }

  /** Applies retention by age and size. */
  retain(nowMs: number): void {
    if (!this.mayNeedRetention(nowMs)) return
    const { retentionMs, retentionBytes } = this.options
    const cut = retentionCut(this.#tail.runs(this.committed), this.#tail.sizeBytes, { retentionMs, retentionBytes, nowMs })
    if (cut !== undefined) this.trimNow(cut)
  }

  mayNeedCompaction(nowMs: number): boolean {
    const { sizeBytes } = this.#tail
    const dirtyBytes = sizeBytes - this.#cleanBytes
    const waitsForPrimary = dirtyBytes > 0 && (this.options.compactionEndMax?.() ?? Number.POSITIVE_INFINITY) <= this.cleanEnd
    return mayNeedCompaction(this, sizeBytes, waitsForPrimary ? 0 : dirtyBytes, nowMs)
  }

  /** Leaves only the newest committed record of every key, where that is due. */
  async compact(which: "due" | "all", tombstoneRetentionMs: number, now: () => number): Promise<void> {
    const limit = await dueCompactionEnd(this, this.#tail.runs(this.committed), which, now())
    if (limit === undefined) return
    const sources = Array.from({ length: this.#tail.indexOf(limit) }, (_, index) => this.#tail.at(index))
    const pass = new CompactionPass({ cleanEnd: this.cleanEnd, nowMs: now(), tombstoneRetentionMs, cipher: this.options.cipher })
    const kept: Array<Uint8Array> = []
    try {
      for (const batch of sources) await pass.note(batch)
      for (const batch of sources) {
        const left = await pass.filter(batch)
        if (left !== undefined) kept.push(left)
      }
    } finally {
      pass.close()
    }
    if (this.removed) return
    const { count, sizeBytes } = this.#tail
    const batches = kept.filter((batch) => batchEndOffset(batch) > this.start)
    for (let index = this.#tail.indexOf(limit); index < this.#tail.count; index++) batches.push(this.#tail.at(index))
    this.#tail.replace(batches)
    this.cleanEnd = pass.endOffset
    this.#cleanBytes = batches.reduce((bytes, batch) => (batchEndOffset(batch) > this.cleanEnd ? bytes : bytes + batch.length), 0)
    this.host.cleanings.count++
    this.tombstonesDueMs = pass.tombstonesDueMs
    this.host.count(this.id.tenant, this.#tail.sizeBytes - sizeBytes, this.#tail.count - count)
  }

  remove(): void {
    this.removed = true
    this.host.cleanings.count++
    this.host.count(this.id.tenant, -this.#tail.sizeBytes, -this.#tail.count)
    this.#tail.replace([])
  }
}
