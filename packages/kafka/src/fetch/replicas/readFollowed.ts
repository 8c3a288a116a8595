/**
 * Reads a followed partition for a fetch. A follower has no index of transactions, so it leaves aborted batches out instead of naming them.
 */
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import type { Call } from "../../requests/Api.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import type { FetchEntry } from "../../sessions/FetchSet.js"
import type { EntryRead } from "../readEntry.js"
import { answeredBatches, before, readRecords, readSifted } from "../fetchBatches.js"
import { type FollowedPartition, unknownOffsets } from "../../topics/FollowedPartition.js"

export const nothingRead: EntryRead = { errorCode: ErrorCode.none, ...unknownOffsets, batches: [], sizeBytes: 0 }

/** Followers serve only records on their disks, because a replica's part of the tier can have gaps, which a read would skip. */
export const diskStartOf = (shard: Shard): number => Math.max(shard.startOffset(), shard.localStartOffset?.() ?? 0)

/** Returns undefined if the consumer must ask the leader. Only the leader can say that an offset is out of range. */
export const readFollowed = (
  partition: FollowedPartition,
  { isCommittedOnly, offset }: Pick<FetchEntry, "isCommittedOnly" | "offset">,
  call: Call,
  bytesMax: number
): Effect.Effect<EntryRead | undefined> => {
  if (partition.source !== undefined && !partition.isIntact) partition.close()
  const { isClosed, offsets, source } = partition
  if (isClosed) partition.sentBackAtMs ??= performance.now()
  if (source === undefined) return Effect.succeed(undefined)
  const { shard } = source
  const { endOffset, stableOffset, startOffset } = offsets
  const localEnd = shard.committedOffset()
  if (offset < Math.max(startOffset, diskStartOf(shard)) || offset > Math.max(endOffset, localEnd))
    return Effect.succeed(undefined)
  if (offset > endOffset) return Effect.succeed(nothingRead)
  const limit = Math.min(isCommittedOnly ? stableOffset : endOffset, localEnd)
  if (offset >= limit || bytesMax <= 0) return Effect.succeed({ ...nothingRead, ...offsets, hasMore: offset < limit })
  const reading = isCommittedOnly
    ? readSifted(source, offset, limit, bytesMax, call)
    : readRecords(shard, offset, limit, bytesMax, call)
  return Effect.match(reading, {
    onSuccess: (result): EntryRead | undefined => {
      // The leader counts a transaction as ended, and the replica has all records but finds no marker.
      const isStuck = result.nextOffset <= offset && localEnd >= endOffset
      if (isStuck || !partition.isIntact || offset < diskStartOf(shard)) return undefined
      return {
        errorCode: ErrorCode.none,
        ...offsets,
        ...answeredBatches(before(limit, result), { isCommittedOnly, offset }, limit)
      }
    },
    onFailure: (error) => {
      if (error._tag === "StorageError" && partition.isIntact)
        call.log("warn", "a replica cannot be read, so its consumer returns to the leader", {
          ...partition.id,
          offset,
          error: error.message
        })
      return undefined
    }
  })
}
