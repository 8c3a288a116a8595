/**
 * Reads the committed records of one partition of a stored topic, on whichever node it is.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord, type ReadHeader } from "@effectmq/schemas/record/RecordCursor"
import { CommittedReader } from "@effectmq/storage/CommittedReader"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { shardOptionsOf } from "@effectmq/storage/TopicShard"
import * as StoredShards from "@effectmq/storage/TopicShards"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { TopicPartitions } from "./TopicPartitions.js"

export interface TopicRecord {
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly key: Buffer | undefined
  /** undefined: a tombstone. */
  readonly value: Buffer | undefined
  readonly headers: ReadonlyArray<ReadHeader>
}

export interface RecordsRead {
  readonly records: ReadonlyArray<TopicRecord>
  /** Equal to where the read began at the end of the partition, and at an open transaction. */
  readonly nextOffset: number
}

const readBytesMax = 512 * 1024
const unpackedBytesMax = 4 * 1024 * 1024

/** undefined for a partition that nothing was stored in yet: looking must not make it. The ends of a remote one are those of this call. */
export const shardOf = (topic: Topic, partition: number): Effect.Effect<Shard | undefined, StorageError, ShardEngines> =>
  Effect.gen(function* () {
    const partitions = yield* Effect.serviceOption(TopicPartitions)
    if (Option.isSome(partitions) && !partitions.value.has(topic, partition))
      return yield* partitions.value.look(topic, partition)
    const engines = yield* ShardEngines
    const engine = engines.all.find(({ name }) => name === topic.engine)
    const id = (yield* StoredShards.list(engines, topic)).find((one) => one.partition === partition)
    return id === undefined || engine === undefined ? undefined : yield* engine.open(id, shardOptionsOf(topic))
  })

const unpacked = (batch: Uint8Array) =>
  Effect.tryPromise({
    try: () => decompressBatchAsync(batch),
    catch: (cause) =>
      new StorageError({ reason: "corrupt", message: `the batch at offset ${batchBaseOffset(batch)} cannot be unpacked`, cause })
  })

export class TopicReader {
  private open: { readonly shard: Shard; readonly reader: CommittedReader } | undefined

  constructor(
    private readonly topic: Topic,
    private readonly partition: number
  ) {}

  /** Some records from `from` on; it does not wait for more. Before the start of the partition it fails with `OffsetOutOfRange`. */
  read(from: number, bytesMax = readBytesMax): Effect.Effect<RecordsRead, StorageError | OffsetOutOfRange, ShardEngines> {
    return Effect.gen(this, function* () {
      const { partition, topic } = this
      let { open } = this
      // After a failure, or without progress, the partition is looked at anew.
      this.open = undefined
      if (open === undefined || from >= open.shard.committedOffset()) {
        const shard = yield* shardOf(topic, partition)
        if (shard === undefined || from >= shard.committedOffset()) return { records: [], nextOffset: from }
        open = { shard, reader: new CommittedReader(shard) }
      }
      const startOffset = open.shard.startOffset()
      if (from < startOffset) {
        return yield* new OffsetOutOfRange({ offset: from, startOffset, committedOffset: open.shard.committedOffset() })
      }
      const result = yield* open.reader.read(from, { bytesMax })
      if (result.nextOffset > from) this.open = open
      const records: Array<TopicRecord> = []
      let bytes = 0
      for (const batch of result.batches) {
        if (bytes > unpackedBytesMax) return { records, nextOffset: batchBaseOffset(batch) }
        const whole = yield* unpacked(batch)
        bytes += whole.length
        forEachRecord(whole, (record) => {
          const { key, offset, timestampMs, value } = record
          if (offset >= from) records.push({ partition, offset, timestampMs, key, value, headers: record.headers() })
        })
      }
      return { records, nextOffset: Math.max(from, result.nextOffset) }
    })
  }
}
