/**
 * Questions about the timestamps of a shard's records that its port does not answer by itself.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { batchBaseOffset, batchBaseTimestampMs, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"

/** More than any timestamp: the year 10889. */
const timestampMax = 2 ** 48

/** The greatest timestamp of all records, found by halves; undefined where there are none. */
export const lastTimestamp = (shard: Shard): Effect.Effect<number | undefined, StorageError> =>
  Effect.gen(function* () {
    const isThere = (timestamp: number) =>
      Effect.map(shard.offsetForTimestamp(timestamp), (offset) => offset < shard.committedOffset())
    if (!(yield* isThere(0))) return undefined
    let low = 0
    let high = timestampMax
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (yield* isThere(middle)) low = middle
      else high = middle
    }
    return low
  })

interface Stamped {
  readonly offset: number
  readonly timestamp: number
}

/** The first record from an offset on that is not older than a time. */
export const timestampAt = (shard: Shard, offset: number, timestampMs: number): Effect.Effect<Stamped, StorageError> =>
  shard.read(offset, { bytesMax: 1 }).pipe(
    Effect.map(({ batches }) => firstSince(batches[0], offset, timestampMs) ?? { offset, timestamp: timestampMs }),
    // Retention was quicker.
    Effect.catchTag("OffsetOutOfRange", ({ startOffset }) => Effect.succeed({ offset: startOffset, timestamp: timestampMs }))
  )

const firstSince = (batch: Uint8Array | undefined, offset: number, timestampMs: number): Stamped | undefined => {
  if (batch === undefined) return undefined
  try {
    const cursor = new RecordCursor(decompressBatch(batch))
    while (cursor.next()) {
      if (cursor.offset >= offset && cursor.timestampMs >= timestampMs)
        return { offset: cursor.offset, timestamp: cursor.timestampMs }
    }
  } catch (error) {
    if (!(error instanceof BytesError)) throw error
    // Its records cannot be read: the client gets all of them.
    if (batchEndOffset(batch) > offset)
      return { offset: Math.max(offset, batchBaseOffset(batch)), timestamp: batchBaseTimestampMs(batch) }
  }
  return undefined
}
