/**
 * Finds records by their timestamps. The shard's index only says where to begin: it does not look into compressed batches, and counts
 * records that were deleted.
 */
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { batchBaseOffset, batchMaxTimestampMs, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"

export interface Stamped {
  readonly offset: number
  readonly timestamp: number
  /** The leader epoch in the record's batch. */
  readonly leaderEpoch?: number
}

type Found = Effect.Effect<Stamped | undefined, StorageError | OffsetOutOfRange>

/** More than any timestamp: the year 10889. */
const timestampMax = 2 ** 48
const readBytesMax = 64 * 1024

/** Run after each look at the shard, to give others their turn. */
type Pause = Effect.Effect<void>

type Wanted = "first" | "newest"

const inBatch = (plain: Uint8Array, from: number, sinceMs: number, wanted: Wanted): Stamped | undefined => {
  let found: Stamped | undefined
  for (const cursor = new RecordCursor(plain); cursor.next();) {
    if (cursor.offset < from || cursor.timestampMs < (found === undefined ? sinceMs : found.timestamp + 1)) continue
    found = { offset: cursor.offset, timestamp: cursor.timestampMs }
    if (wanted === "first") break
  }
  return found
}

export class TimestampSearch {
  /** One batch is unpacked at a time, for all connections. */
  private readonly unpacking = inTurns(1)

  /** The first record that is not older than a time. */
  firstSince(shard: Shard, sinceMs: number, pause: Pause): Found {
    return Effect.flatMap(shard.offsetForTimestamp(sinceMs), (from) => this.scan(shard, from, sinceMs, "first", pause))
  }

  /** The first record with the greatest timestamp, which is found by halves. */
  newest(shard: Shard, pause: Pause): Found {
    return Effect.gen({ self: this }, function* () {
      const end = shard.committedOffset()
      if (end === shard.startOffset()) return undefined
      let low = 0
      for (let high = timestampMax; high - low > 1;) {
        const middle = Math.floor((low + high) / 2)
        yield* pause
        if ((yield* shard.offsetForTimestamp(middle)) < end) low = middle
        else high = middle
      }
      return (yield* this.firstSince(shard, low, pause)) ?? (yield* this.scan(shard, 0, 0, "newest", pause))
    })
  }

  private readonly scan = Effect.fnUntraced(function* (
    this: TimestampSearch,
    shard: Shard,
    fromOffset: number,
    sinceMs: number,
    wanted: Wanted,
    pause: Pause
  ) {
    const end = shard.committedOffset()
    let found: Stamped | undefined
    for (let next = fromOffset; ;) {
      yield* pause
      const from = Math.max(next, shard.startOffset())
      if (from >= end) return found
      const { batches, nextOffset } = yield* shard.read(from, { bytesMax: readBytesMax })
      for (const batch of batches) {
        const leastMs = found === undefined ? sinceMs : found.timestamp + 1
        if (batchMaxTimestampMs(batch) < leastMs) continue
        const { partitionLeaderEpoch: leaderEpoch } = readBatchHeader(batch)
        const record = yield* this.look(batch, from, leastMs, wanted)
        if (record !== undefined) found = { ...record, leaderEpoch }
        if (found !== undefined && wanted === "first") return found
        yield* pause
      }
      next = nextOffset
    }
  })

  private look(batch: Uint8Array, from: number, sinceMs: number, wanted: Wanted): Effect.Effect<Stamped | undefined> {
    return Effect.tryPromise(async () => inBatch(await decompressBatchAsync(batch), from, sinceMs, wanted)).pipe(
      // Its records cannot be read: the client gets all of them.
      Effect.orElseSucceed(() => ({ offset: Math.max(from, batchBaseOffset(batch)), timestamp: batchMaxTimestampMs(batch) })),
      Effect.uninterruptible,
      this.unpacking
    )
  }
}
