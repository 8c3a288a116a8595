/**
 * Helpers for tests of a storage engine: build batches, await appends, read records, start and stop an engine.
 */
import { gzipSync } from "node:zlib"
import { batchHeaderSizeBytes, batchLayout, sealBatch } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { ShardEngine, type ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"

export interface PlainRecord {
  readonly key: string | undefined
  readonly value: string | undefined
  readonly timestampMs?: number
}

export interface StoredRecord extends PlainRecord {
  readonly offset: number
}

export const idOf = (topic: string, partition = 0): ShardId => ({ tenant: "default", topic, partition })

export const plainOptions: ShardOptions = { durability: "fsync", cleanup: "delete" }

export const batchOf = (records: ReadonlyArray<PlainRecord>): Buffer => {
  const builder = new RecordBatchBuilder({ sizeBytes: 256 })
  for (const { key, value, timestampMs } of records) {
    builder.append(timestampMs ?? 1_000_000, key, value === undefined ? undefined : Buffer.from(value))
  }
  return builder.finish()
}

/** The same compressed with gzip, as a producer does it. */
export const gzipped = (records: ReadonlyArray<readonly [key: string, value: string]>): Buffer => {
  const plain = batchOf(records.map(([key, value]) => ({ key, value })))
  const batch = Buffer.concat([plain.subarray(0, batchHeaderSizeBytes), gzipSync(plain.subarray(batchHeaderSizeBytes))])
  batch[batchLayout.attributes + 1] = 1
  sealBatch(batch, 0, batch.length, records.length)
  return batch
}

/** Resolves with the base offset, rejects with the error. */
export const appendBatch = (shard: Shard, batch: Buffer): Promise<number> =>
  new Promise((resolve, reject) => {
    shard.append(batch, (error, baseOffset) => (error === undefined ? resolve(baseOffset) : reject(error)))
  })

export const append = (shard: Shard, records: ReadonlyArray<PlainRecord>): Promise<number> => appendBatch(shard, batchOf(records))

export const recordsOf = (batches: ReadonlyArray<Uint8Array>): Array<StoredRecord> => {
  const records: Array<StoredRecord> = []
  for (const batch of batches) {
    forEachRecord(batch, (one) => {
      records.push({ offset: one.offset, key: one.key?.toString(), value: one.value?.toString(), timestampMs: one.timestampMs })
    })
  }
  return records
}

export const run: <A, E>(effect: Effect.Effect<A, E>) => Promise<A> = Effect.runPromise

export interface ReadAllOptions {
  readonly fromOffset?: number
  readonly bytesMax?: number
  readonly keyFilter?: (key: Uint8Array) => boolean
}

/** Every record from an offset on. */
export const readAll = async (shard: Shard, options: ReadAllOptions = {}): Promise<Array<StoredRecord>> => {
  const records: Array<StoredRecord> = []
  let offset = options.fromOffset ?? shard.startOffset()
  const from = offset
  while (offset < shard.committedOffset()) {
    const result = await run(shard.read(offset, { bytesMax: options.bytesMax ?? 100_000, keyFilter: options.keyFilter }))
    for (const one of recordsOf(result.batches)) if (one.offset >= from) records.push(one)
    if (result.nextOffset <= offset) throw new Error(`a read at ${offset} did not move`)
    offset = result.nextOffset
  }
  return records
}

/** An engine that runs until it is closed. */
export interface Running {
  readonly engine: ShardEngineService
  readonly open: (topic: string, options?: ShardOptions) => Promise<Shard>
  /** What the engine does by itself every second. */
  readonly tick: () => Promise<void>
  readonly close: () => Promise<void>
}

export const start = async <E>(layer: Layer.Layer<ShardEngine, E>): Promise<Running> => {
  const scope = Effect.runSync(Scope.make())
  const context = await run(Layer.buildWithScope(layer, scope))
  const engine = Effect.runSync(Effect.provide(ShardEngine, context))
  return {
    engine,
    open: (topic, options = plainOptions) => run(engine.open(idOf(topic), options)),
    tick: () => Promise.resolve(),
    close: () => Effect.runPromise(Scope.close(scope, Exit.void))
  }
}

/** Polls a condition that other work makes true. */
export const until = async (condition: () => boolean): Promise<void> => {
  while (!condition()) await new Promise<void>((resolve) => setImmediate(resolve))
}
