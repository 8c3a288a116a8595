/**
 * Reads the records of one partition of a stored topic, on whichever node it is, as a `read_committed` consumer sees them.
 */
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchBaseOffset, batchCompression } from "@effectmq/schemas/record/RecordBatch"
import { decodeHeaders, type ReadHeader, RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { EncodedHeaders, RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { OffsetOutOfRange, type StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import * as StoredShards from "@effectmq/storage/topics/TopicShards"
import * as Effect from "effect/Effect"
import { latestOf } from "./latestOf.js"
import { topicPartitions } from "./TopicPartitions.js"

export interface TopicRecord {
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly key: Buffer | undefined
  /** undefined: a tombstone. */
  readonly value: Buffer | undefined
  readonly headers: ReadonlyArray<ReadHeader>
  /** Present if the record has many headers. `headers` then decodes them when it is first read. */
  readonly encodedHeaders?: EncodedHeaders | undefined
}

export interface RecordsRead {
  readonly records: ReadonlyArray<TopicRecord>
  /** Equal to where the read began at the end of the partition, and at an open transaction. */
  readonly nextOffset: number
  /** A limit ended the read, so more may be there. */
  readonly isFull: boolean
}

export interface ReadLimits {
  readonly recordsMax?: number
  /** As `decodedSizeOf` counts. The record that passes it is the last. Default: 1 MiB. */
  readonly bytesMax?: number
  /** In place of the other limits: all records before this offset. */
  readonly end?: number
}

const fetchBytes = { least: 64 * 1024, most: 512 * 1024 }
/** Roughly what the objects of a record and of a header take in memory. */
const recordOverheadBytes = 128
const headerOverheadBytes = 64
const eagerHeadersMax = 32
/** Records and headers that one read visits before it lets other work run. */
const visitsPerTurnMax = 16_384

type Sized = Pick<TopicRecord, "key" | "value" | "encodedHeaders"> & { readonly headers: ReadonlyArray<RecordHeader> }

/** An estimate of the memory that a record takes once it is decoded. It does not decode the headers. */
export const decodedSizeOf = (record: Sized): number => {
  const { encodedHeaders, key, value } = record
  let sizeBytes = recordOverheadBytes + (key?.length ?? 0) + (value?.length ?? 0)
  if (encodedHeaders !== undefined) {
    return sizeBytes + encodedHeaders.length + headerOverheadBytes * new ByteReader(encodedHeaders).varint()
  }
  for (const header of record.headers) sizeBytes += headerOverheadBytes + header.name.length + (header.value?.length ?? 0)
  return sizeBytes
}

const recordOf = (partition: number, cursor: RecordCursor): TopicRecord => {
  const { key, offset, timestampMs, value } = cursor
  if (cursor.headerCount <= eagerHeadersMax) return { partition, offset, timestampMs, key, value, headers: cursor.headers() }
  const encodedHeaders = cursor.encodedHeaders()
  let decoded: ReadonlyArray<ReadHeader> | undefined
  return {
    partition,
    offset,
    timestampMs,
    key,
    value,
    encodedHeaders,
    get headers() {
      return (decoded ??= decodeHeaders(encodedHeaders))
    }
  }
}

/** undefined for a partition that nothing was stored in yet: looking must not make it. The ends of a remote one are those of this call. */
export const shardOf = (given: Topic, partition: number): Effect.Effect<Shard | undefined, StorageError, ShardEngines> =>
  Effect.gen(function* () {
    const partitions = yield* topicPartitions
    const topic = yield* latestOf(given)
    if (!partitions.has(topic, partition)) return yield* partitions.look(topic, partition)
    const engines = yield* ShardEngines
    const isStored = yield* StoredShards.has(engines, topic, partition)
    const latest = yield* latestOf(topic)
    const engine = engines.all.find(({ name }) => name === latest.engine)
    return !isStored || engine === undefined ? undefined : yield* openPartitionIn(engine, latest, partition)
  })

/** Up to this many partitions get a call each. A node that does not answer then delays only its own partitions. */
const singleLooksMax = 32

/**
 * Returns `shardOf` for a caller that will ask about all of these partitions. A call to another node costs far more than a partition in it,
 * so the ends of many remote partitions are read together. They are those of this call.
 */
export const shardFinder = (
  topic: Topic,
  partitions: ReadonlyArray<number>
): Effect.Effect<(partition: number) => Effect.Effect<Shard | undefined, StorageError, ShardEngines>> =>
  Effect.gen(function* () {
    const service = yield* topicPartitions
    const latest = yield* latestOf(topic)
    const remote = partitions.filter((partition) => !service.has(latest, partition))
    const found = remote.length > singleLooksMax ? yield* service.lookAtMany(latest, remote) : undefined
    return (partition: number): Effect.Effect<Shard | undefined, StorageError, ShardEngines> => {
      const shard = found?.(partition)
      return shard === undefined ? shardOf(topic, partition) : Effect.succeed(shard)
    }
  })

const unpacked = (batch: Uint8Array) =>
  Effect.tryPromise({
    try: () => decompressBatchAsync(batch),
    catch: (cause) =>
      definiteError({ reason: "corrupt", message: `cannot decompress the batch at offset ${batchBaseOffset(batch)}`, cause })
  })

/** An open shard, and what was fetched of it and is not taken yet. */
interface Source {
  readonly shard: Shard
  readonly committed: CommittedReader
  /** Before its next record. */
  cursor: RecordCursor | undefined
  /** The size of the cursor's batch, decompressed. */
  cursorBytes: number
  /** The same for all batches that the last read has visited. */
  visitedBytes: number
  batches: Array<Uint8Array>
  fetchedUntil: number
  /** Only a read from here can use what was fetched. */
  position: number
}

const sourceOf = (shard: Shard): Source => ({
  shard,
  committed: new CommittedReader(shard),
  cursor: undefined,
  cursorBytes: 0,
  visitedBytes: 0,
  batches: [],
  fetchedUntil: -1,
  position: -1
})

/** For one read at a time. */
export class TopicReader {
  private source: Source | undefined

  /** Without `shard` the partition is looked for, and again after a failure or at its end. `pace` may delay the decompression of a batch. */
  constructor(
    private readonly topic: Topic,
    private readonly partition: number,
    private readonly shard?: Shard,
    private readonly pace?: <E>(decompression: Effect.Effect<Uint8Array, E>) => Effect.Effect<Uint8Array, E>
  ) {
    this.source = shard && sourceOf(shard)
  }

  /** Whether a read from there may give more of the shard that is open now. */
  hasMore(from: number): boolean {
    const { source } = this
    return source !== undefined && ((from === source.position && from < source.fetchedUntil) || source.committed.hasMore(from))
  }

  /** The size of the buffers that the records of the last read point into, and of what was fetched beyond them. */
  get heldBytes(): number {
    return this.source?.batches.reduce((sum, { length }) => sum + length, this.source.visitedBytes) ?? 0
  }

  /** Frees what was fetched and is not taken yet. The next read fetches it again. */
  release(): void {
    if (this.source !== undefined) Object.assign(this.source, { cursor: undefined, visitedBytes: 0, batches: [], position: -1 })
  }

  /** Some records from `from` on; it does not wait for more. Before the start of the partition it fails with `OffsetOutOfRange`. */
  read(from: number, limits: ReadLimits = {}): Effect.Effect<RecordsRead, StorageError | OffsetOutOfRange, ShardEngines> {
    return Effect.gen({ self: this }, function* () {
      let { source } = this
      if (source === undefined || (this.shard === undefined && !this.hasMore(from))) {
        const shard = yield* shardOf(this.topic, this.partition)
        if (shard === undefined) return { records: [], nextOffset: from, isFull: false }
        source = sourceOf(shard)
      }
      if (this.shard === undefined) this.source = undefined
      const startOffset = source.shard.startOffset()
      if (from < startOffset) {
        return yield* new OffsetOutOfRange({ offset: from, startOffset, committedOffset: source.shard.committedOffset() })
      }
      if (from !== source.position) Object.assign(source, { cursor: undefined, batches: [], fetchedUntil: from })
      source.position = -1
      const read = yield* this.take(source, from, limits)
      if (limits.end === undefined) source.position = read.nextOffset
      this.source = source
      return read
    })
  }

  private take(source: Source, from: number, limits: ReadLimits): Effect.Effect<RecordsRead, StorageError | OffsetOutOfRange> {
    const { bytesMax = 1024 * 1024, end, recordsMax = Number.POSITIVE_INFINITY } = limits
    const { pace, partition } = this
    const fetchOptions = { bytesMax: Math.min(fetchBytes.most, Math.max(fetchBytes.least, bytesMax)) }
    const records: Array<TopicRecord> = []
    const full = (nextOffset: number): RecordsRead => ({ records, nextOffset, isFull: true })
    let [bytes, visits] = [0, 0]
    source.visitedBytes = source.cursor === undefined ? 0 : source.cursorBytes
    const takeFrom = (cursor: RecordCursor): RecordsRead | undefined => {
      while (visits < visitsPerTurnMax && cursor.next()) {
        visits += 1 + Math.min(cursor.headerCount, eagerHeadersMax)
        const { offset } = cursor
        if (offset < from) continue
        if (end !== undefined && offset >= end) return full(end)
        const record = recordOf(partition, cursor)
        records.push(record)
        bytes += decodedSizeOf(record)
        if (end === undefined && (records.length >= recordsMax || bytes >= bytesMax)) return full(offset + 1)
      }
      return undefined
    }
    return Effect.gen(function* () {
      for (;;) {
        const read = source.cursor && takeFrom(source.cursor)
        if (read !== undefined) return read
        if (visits >= visitsPerTurnMax) {
          visits = 0
          yield* nextTurnOf("topics.topic-reader")
          continue
        }
        source.cursor = undefined
        const batch = source.batches.shift()
        if (batch !== undefined) {
          const plain = yield* pace === undefined || batchCompression(batch) === "none" ? unpacked(batch) : pace(unpacked(batch))
          source.cursor = new RecordCursor(plain)
          source.cursorBytes = plain.length
          source.visitedBytes += plain.length
        } else if (end !== undefined && source.fetchedUntil >= end) return full(end)
        else if (!source.committed.hasMore(source.fetchedUntil))
          return { records, nextOffset: source.fetchedUntil, isFull: false }
        else {
          const { batches, nextOffset } = yield* source.committed.read(source.fetchedUntil, fetchOptions)
          if (batches.length === 0 && nextOffset <= source.fetchedUntil) {
            return { records, nextOffset: source.fetchedUntil, isFull: false }
          }
          source.batches = [...batches]
          source.fetchedUntil = nextOffset
        }
      }
    })
  }
}
