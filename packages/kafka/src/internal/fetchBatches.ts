/**
 * Reads the batches of a fetch from a shard, for leaders and followers.
 */
import { batchBaseOffset, batchIsControl, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import type { ReadResult, Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import type { AbortedRange } from "@effectmq/storage/shards/TransactionIndex"
import * as Effect from "effect/Effect"
import type { Call } from "../Api.js"
import { emptyBatch } from "../fetch/emptyBatch.js"
import type { Partition } from "../topics/Partition.js"
import { charge } from "./turns.js"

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

/** If a read has passed over everything up to a marker, the marker is returned, because kafkajs does not move past an empty batch. */
const orLastMarker = (shard: Shard, offset: number, result: ReadResult): Reading => {
  const { batches, nextOffset } = result
  if (batches.length > 0 || nextOffset <= offset) return Effect.succeed(result)
  return Effect.map(shard.read(nextOffset - 1, { bytesMax: 1 }), (last) => ({
    batches: last.batches.filter((batch) => batchIsControl(batch) && batchBaseOffset(batch) === nextOffset - 1),
    nextOffset
  }))
}

/** Reads up to `limit`, without the batches of aborted transactions. */
export const readSifted = (
  { committed, shard }: Pick<Partition, "committed" | "shard">,
  offset: number,
  limit: number,
  bytesMax: number,
  call: Call
): Reading =>
  Effect.flatMap(readRecords(committed, offset, limit, bytesMax, call), (result) =>
    orLastMarker(shard, offset, before(limit, result))
  )

/** An empty batch stands for a range without records, so that the consumer moves past it. */
export const answeredBatches = ({ batches: found, nextOffset }: ReadResult, offset: number, limit: number) => {
  const batches = found.length === 0 && nextOffset > offset ? [emptyBatch(nextOffset - 1)] : found
  let sizeBytes = 0
  for (const batch of batches) sizeBytes += batch.length
  return { batches, sizeBytes, hasMore: nextOffset > offset && nextOffset < limit }
}
