/**
 * Appends the batches that another group forwards, each once, however often it is sent.
 *
 * A sender numbers its batches as an idempotent producer does, and has one call under way. When it does not know the outcome it sends the call again, and
 * says from where on the partition may have it. The partition itself is the record, so this holds over a change of owner.
 */
import { readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import type { Append } from "@effectmq/schemas/rpc/PartitionRpcs"
import { replayShard } from "@effectmq/storage/replayShard"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { type OffsetOutOfRange, StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { isAtReserve, reserveReached } from "@effectmq/storage/withinReserve"
import * as Effect from "effect/Effect"

/** A try can arrive after a later one only for as long as a broken link is still read. */
const sendersMax = 10_000
const overtaken = new StorageError({ reason: "io", message: "a later try of this append has arrived first" })

/** Answers their base offsets. Nothing is appended behind a batch that is refused. If only some are stored, the outcome of the call is unknown. */
const appendAll = (shard: Shard, batches: ReadonlyArray<Uint8Array>): Effect.Effect<ReadonlyArray<number>, StorageError> =>
  Effect.async((resume) => {
    if (batches.length > 0 && isAtReserve(shard)) return resume(Effect.fail(reserveReached))
    const baseOffsets: Array<number> = []
    let isCutShort = false
    const done: AppendCallback = (error, baseOffset) => {
      if (error !== undefined) resume(Effect.fail(isCutShort || baseOffsets.length > 0 ? withUnknownOutcome(error) : error))
      else if (baseOffsets.push(baseOffset) === batches.length) resume(Effect.succeed(baseOffsets))
    }
    isCutShort = batches.findIndex((batch) => shard.append(batch, done) < 0) > 0
    if (batches.length === 0) resume(Effect.succeed(baseOffsets))
  })

type Forwarded = Pick<typeof Append.payloadSchema.Type, "attempt" | "batches" | "repeatedFrom">

export class ForwardedAppends {
  private readonly attemptsBySender = new Map<number, number>()

  append(
    shard: Shard,
    { attempt, batches, repeatedFrom }: Forwarded
  ): Effect.Effect<ReadonlyArray<number>, StorageError | OffsetOutOfRange> {
    const [first] = batches
    if (attempt === undefined || first === undefined) return appendAll(shard, batches)
    const { attemptsBySender } = this
    const { producerId } = readBatchHeader(first)
    return Effect.gen(function* () {
      const newest = Math.max(attempt, attemptsBySender.get(producerId) ?? 0)
      attemptsBySender.delete(producerId)
      attemptsBySender.set(producerId, newest)
      if (attemptsBySender.size > sendersMax) attemptsBySender.delete(attemptsBySender.keys().next().value as number)
      const stored: Array<number> = []
      if (repeatedFrom !== undefined) {
        const end = shard.endOffset()
        while (shard.committedOffset() < Math.min(end, shard.endOffset())) yield* Effect.sleep(5)
        const sequences = batches.map((batch) => readBatchHeader(batch).baseSequence)
        yield* replayShard(shard, Math.max(repeatedFrom, shard.startOffset()), (batch) => {
          const header = readBatchHeader(batch)
          if (header.producerId === producerId && header.baseSequence === sequences[stored.length]) stored.push(header.baseOffset)
        })
      }
      if ((attemptsBySender.get(producerId) ?? 0) > attempt) return yield* Effect.fail(overtaken)
      const rest = appendAll(shard, batches.slice(stored.length))
      return [...stored, ...(yield* stored.length > 0 ? Effect.mapError(rest, withUnknownOutcome) : rest)]
    })
  }
}
