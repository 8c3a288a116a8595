/**
 * Appends the batches that another group forwards, each once, however often it is sent.
 *
 * A sender numbers its batches as an idempotent producer does, and has one call under way. When it does not know the outcome it sends the call again, and
 * says from where on the partition may have it. The partition itself is the record, so this holds over a change of owner.
 */
import { DeduplicatingShard, type SourcedShard } from "@effectmq/eventsource/deduplication/DeduplicatingShard"
import { isSourceId } from "@effectmq/eventsource/deduplication/SourceId"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import type { Append } from "@effectmq/schemas/rpc/PartitionRpcs"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { AppendCallback } from "@effectmq/storage/Shard"
import { type OffsetOutOfRange, StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { isAtReserve, reserveReached } from "@effectmq/storage/shards/withinReserve"
import * as Effect from "effect/Effect"

/** A try can arrive after a later one only for as long as a broken link is still read. */
const sendersMax = 10_000
const overtaken = new StorageError({
  reason: "io",
  message: "a later try of this append has arrived first",
  isOutcomeUnknown: true
})

type Forwarded = Pick<typeof Append.payloadSchema.Type, "attempt" | "batches" | "repeatedFrom" | "sourceIds">

/**
 * Appends the batches that are not among `stored`, and returns the base offsets of all. Nothing is appended behind a batch that is refused.
 * If only some are stored, the outcome of the call is unknown.
 */
const appendAll = (
  shard: SourcedShard,
  { batches, sourceIds }: Forwarded,
  stored: ReadonlyArray<number | undefined> = []
): Effect.Effect<ReadonlyArray<number>, StorageError> =>
  awaitCallback((resume) => {
    const baseOffsets = batches.map((_, index) => stored[index] ?? -1)
    const indexes = [...batches.keys()].filter((index) => stored[index] === undefined)
    if (indexes.length > 0 && isAtReserve(shard)) return resume(Effect.fail(reserveReached))
    let storedCount = 0
    let isCutShort = false
    for (const index of indexes) {
      const done: AppendCallback = (error, baseOffset) => {
        if (error !== undefined) return resume(Effect.fail(isCutShort || storedCount > 0 ? withUnknownOutcome(error) : error))
        baseOffsets[index] = baseOffset
        if (++storedCount === indexes.length) resume(Effect.succeed(baseOffsets))
      }
      const ids = sourceIds?.[index]?.map((id) => (isSourceId(id) ? id : undefined)) ?? []
      const given = ids.length === 0 ? shard.append(batches[index], done) : shard.append(batches[index], done, ids)
      isCutShort = given < 0 && index !== indexes[0]
      if (given < 0) return
    }
    if (indexes.length === 0) resume(Effect.succeed(baseOffsets))
  })

export class ForwardedAppends {
  private readonly attemptsBySender = new Map<number, number>()

  append(shard: SourcedShard, call: Forwarded): Effect.Effect<ReadonlyArray<number>, StorageError | OffsetOutOfRange> {
    const { attempt, batches, repeatedFrom } = call
    const [first] = batches
    if (attempt === undefined || first === undefined) return appendAll(shard, call)
    const { attemptsBySender } = this
    const { producerId } = readBatchHeader(first)
    return Effect.gen(function* () {
      const newest = Math.max(attempt, attemptsBySender.get(producerId) ?? 0)
      attemptsBySender.delete(producerId)
      attemptsBySender.set(producerId, newest)
      if (attemptsBySender.size > sendersMax) attemptsBySender.delete(attemptsBySender.keys().next().value as number)
      const stored: Array<number | undefined> = []
      if (repeatedFrom !== undefined) {
        if (shard instanceof DeduplicatingShard) yield* shard.drain
        const end = shard.endOffset()
        while (shard.committedOffset() < Math.min(end, shard.endOffset())) yield* Effect.sleep(5)
        const sequences = batches.map((batch) => readBatchHeader(batch).baseSequence)
        yield* replayShard(shard, Math.max(repeatedFrom, shard.startOffset()), (batch) => {
          const header = readBatchHeader(batch)
          const index = header.producerId === producerId ? sequences.indexOf(header.baseSequence) : -1
          if (index >= 0) stored[index] = header.baseOffset
        })
      }
      if ((attemptsBySender.get(producerId) ?? 0) > attempt) return yield* Effect.fail(overtaken)
      const rest = appendAll(shard, call, stored)
      return yield* stored.length > 0 ? Effect.mapError(rest, withUnknownOutcome) : rest
    })
  }
}
