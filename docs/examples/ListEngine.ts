// A storage engine of your own, as small as the contract allows: each shard is an array of batches, lost with the process.
// To use it: `Presets.server({ engines: [ListEngine.layer()] })`, then `effectmq topic create NAME --engine list`.
import { batchEndOffset, batchMaxTimestampMs, setBaseOffset, validateBatch } from "effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "effectmq/schemas/record/RecordCursor"
import { type ShardId, shardIdFromString, shardIdToString as keyOf } from "effectmq/schemas/ShardId"
import { decompressBatch } from "effectmq/storage/DecompressBatch"
import { batchTest, withKeyTest } from "effectmq/storage/KeyPatterns"
import type { AppendCallback, ReadOptions, ReadResult, Shard, ShardOptions } from "effectmq/storage/Shard"
import { ShardEngine } from "effectmq/storage/ShardEngine"
import { OffsetOutOfRange, StorageError, type StorageErrorReason } from "effectmq/storage/StorageError"
import { Effect, Layer, Schedule } from "effect"

const failure = (reason: StorageErrorReason) => new StorageError({ reason, message: `list engine: ${reason}` })

class ListShard implements Shard {
  isRemoved = false
  private batches: Array<Uint8Array> = []
  private start = 0
  private committed = 0
  private end = 0
  private readonly listeners = new Set<(offset: number) => void>()

  constructor(
    readonly id: ShardId,
    public options: ShardOptions,
    private readonly batchBytesMax: number
  ) {}

  startOffset = () => this.start
  committedOffset = () => this.committed
  endOffset = () => this.end
  sizeBytes = () => this.batches.reduce((sum, batch) => sum + batch.length, 0)

  append = (batch: Uint8Array, done: AppendCallback) => this.store(batch, done, "fresh")
  // These batches may have fewer records than offsets, for example because an interceptor has diverted one.
  appendStored = (batch: Uint8Array, done: AppendCallback) => this.store(batch, done, "stored")

  private store(batch: Uint8Array, done: AppendCallback, kind: "fresh" | "stored"): number {
    const refusal = this.isRemoved
      ? "closed"
      : batch.length > this.batchBytesMax
        ? "too-large"
        : validateBatch(batch, 0, batch.length, kind) && "malformed"
    if (refusal !== undefined) {
      queueMicrotask(() => done(failure(refusal), -1))
      return -1
    }
    const base = this.end
    setBaseOffset(batch, base)
    this.end = batchEndOffset(batch)
    // A durable engine would commit once its write is synced.
    queueMicrotask(() => {
      this.batches.push(batch)
      this.committed = batchEndOffset(batch)
      for (const listener of this.listeners) listener(this.committed)
      done(undefined, base)
    })
    return base
  }

  read(offset: number, options: ReadOptions) {
    return Effect.suspend((): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> => {
      if (this.isRemoved) return failure("closed")
      if (offset < this.start || offset > this.committed) {
        return new OffsetOutOfRange({ offset, startOffset: this.start, committedOffset: this.committed })
      }
      const isWanted = batchTest(withKeyTest(options).keyFilter)
      const batches: Array<Uint8Array> = []
      let [bytes, nextOffset] = [0, offset]
      for (const batch of this.batches.filter((one) => batchEndOffset(one) > offset)) {
        if (isWanted(batch)) {
          bytes += batch.length
          if (batches.length > 0 && bytes > options.bytesMax) break
          batches.push(batch)
        }
        nextOffset = batchEndOffset(batch)
      }
      return Effect.succeed({ batches, nextOffset })
    })
  }

  onCommitted(listener: (offset: number) => void) {
    this.listeners.add(listener)
    return () => void this.listeners.delete(listener)
  }

  trim = (offset: number) => Effect.sync(() => this.dropBefore(Math.min(offset, this.committed)))

  offsetForTimestamp = (timestampMs: number) =>
    Effect.sync(() => {
      for (const batch of this.batches) {
        for (const record = new RecordCursor(decompressBatch(batch)); record.next();) {
          if (record.offset >= this.start && record.timestampMs >= timestampMs) return record.offset
        }
      }
      return this.committed
    })

  applyRetention(): void {
    const { retentionBytes = Infinity, retentionMs = Infinity } = this.options
    let [bytes, start] = [this.sizeBytes(), this.start]
    for (const batch of this.batches) {
      bytes -= batch.length
      if (bytes < retentionBytes && batchMaxTimestampMs(batch) >= Date.now() - retentionMs) break
      start = batchEndOffset(batch)
    }
    this.dropBefore(start)
  }

  private dropBefore(offset: number): void {
    this.start = Math.max(this.start, offset)
    this.batches = this.batches.filter((batch) => batchEndOffset(batch) > this.start)
  }
}

export const layer = (batchBytesMax = 1024 * 1024): Layer.Layer<ShardEngine> =>
  Layer.effect(
    ShardEngine,
    Effect.gen(function* () {
      const shards = new Map<string, ListShard>()
      const clean = Effect.sync(() => {
        for (const shard of shards.values()) shard.applyRetention()
      })
      yield* Effect.forkScoped(Effect.schedule(clean, Schedule.spaced("5 seconds")))
      return ShardEngine.of({
        name: "list",
        batchBytesMax,
        unsupported: ({ cleanup }) => (cleanup === "delete" ? undefined : "does not support compaction"),
        open: (id, options) =>
          Effect.gen(function* () {
            if (shardIdFromString(keyOf(id)) === undefined) return yield* failure("malformed")
            const shard = shards.get(keyOf(id)) ?? new ListShard(id, options, batchBytesMax)
            shards.set(keyOf(id), shard)
            shard.options = options
            shard.applyRetention()
            return shard
          }),
        list: Effect.sync(() => [...shards.values()].map(({ id }) => id)),
        remove: (id) =>
          Effect.sync(() => {
            const shard = shards.get(keyOf(id))
            if (shard !== undefined) shard.isRemoved = true
            shards.delete(keyOf(id))
          }),
        clean,
        fenced: () => undefined
      })
    })
  )
