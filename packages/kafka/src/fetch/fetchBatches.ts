/**
 * Reads the batches of a fetch from a shard, for leaders and followers.
 */
import { batchBaseOffset, batchRecordCount, setBaseOffset, setPartitionLeaderEpoch } from "@effectmq/schemas/record/RecordBatch"
import { markerBatch } from "@effectmq/schemas/record/TransactionMarker"
import type { ReadResult, Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import type { AbortedRange } from "@effectmq/storage/shards/TransactionIndex"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { emptyBatch } from "./emptyBatch.js"
import type { FetchEntry } from "../sessions/FetchSet.js"
import type { Partition } from "../topics/Partition.js"
import { charge } from "../requests/turns.js"

export type Reading = Effect.Effect<
  ReadResult & { readonly aborted?: ReadonlyArray<AbortedRange> },
  StorageError | OffsetOutOfRange
>

/** A borrowed read keeps its whole buffer until the answer is sent, even if a few bytes were copied from it. Further reads are left to the collector. */
const borrowedReadsMax = 64

const isEmpty = (batch: Uint8Array): boolean => batchRecordCount(batch) === 0

/** Passes over batches that compaction has emptied: kafkajs does not move on from an answer that holds only those. */
export const readRecords = (source: Pick<Shard, "read">, offset: number, limit: number, bytesMax: number, call: Call): Reading =>
  Effect.flatMap(source.read(offset, { bytesMax, borrowsFrom: source.read }), (result: ReadResult) => {
    if (result.batches.every(isEmpty) && result.nextOffset > offset && result.nextOffset < limit)
      return Effect.flatMap(charge(call), () => readRecords(source, result.nextOffset, limit, bytesMax, call))
    const { borrowedReads } = call.session
    if (result.giveBack !== undefined && borrowedReads.length < borrowedReadsMax) borrowedReads.push(result.giveBack)
    return Effect.succeed(result)
  })

export const before = (limit: number, result: ReadResult): ReadResult =>
  result.nextOffset <= limit
    ? result
    : { batches: result.batches.filter((batch) => batchBaseOffset(batch) < limit), nextOffset: limit }

/** Reads up to `limit`, without the batches of aborted transactions. */
export const readSifted = (
  { committed }: Pick<Partition, "committed">,
  offset: number,
  limit: number,
  bytesMax: number,
  call: Call
): Reading => Effect.map(readRecords(committed, offset, limit, bytesMax, call), (result) => before(limit, result))

/**
 * A transaction marker of no producer, which moves a consumer past `offset`. An answer with only an empty batch does not do that for
 * kafkajs, and it makes librdkafka raise its fetch size until it reports `MSG_SIZE_TOO_LARGE`.
 */
const skipMarker = (offset: number): Buffer => {
  const batch = Buffer.from(markerBatch({ producerId: -1, producerEpoch: -1, isCommit: true, coordinatorEpoch: 0 }, 0))
  setBaseOffset(batch, offset)
  setPartitionLeaderEpoch(batch, -1)
  return batch
}

/**
 * Adds a batch that moves the consumer past a range without records. A `read_uncommitted` fetch gets an empty batch, as from Kafka,
 * because mirrors copy what they fetch, and clients without transactions show markers as records.
 */
export const answeredBatches = (
  { batches: found, nextOffset }: ReadResult,
  { isCommittedOnly, offset }: Pick<FetchEntry, "isCommittedOnly" | "offset">,
  limit: number
) => {
  const hasOnlySkipped = nextOffset > offset && (isCommittedOnly ? found.every(isEmpty) : found.length === 0)
  const batches = hasOnlySkipped ? [(isCommittedOnly ? skipMarker : emptyBatch)(nextOffset - 1)] : found
  let sizeBytes = 0
  for (const batch of batches) sizeBytes += batch.length
  return { batches, sizeBytes, hasMore: nextOffset > offset && nextOffset < limit }
}
