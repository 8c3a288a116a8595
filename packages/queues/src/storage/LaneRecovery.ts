/**
 * What is done with the shard of a lane before its queue opens.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { forEachRecord, type RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import type { StoredMessage } from "../LaneStore.js"
import { Gathering } from "../publishing/Gathering.js"
import { isPersistentRecord, splitSizeOf } from "./MessageRecord.js"
import type { LaneHead } from "./SettledRecords.js"
import type { ShardLane } from "./ShardLane.js"
import { isLaterPart, partCountOf } from "./SplitMessage.js"

/**
 * Bytes of the bodies that are not settled: those that were counted, and those that came since. On the way it settles what was only here for
 * want of memory, and a split message whose last parts were never written.
 */
export const takeStock = (lane: ShardLane, shard: Shard, head: LaneHead | undefined): Effect.Effect<number, StorageError> => {
  const { keepsAll, settled } = lane
  const isCounted = head !== undefined && head.countedTo <= shard.endOffset()
  const countedTo = isCounted ? head.countedTo : 0
  let bytes = isCounted ? head.bytes : 0
  const passingFrom = !keepsAll && lane.passingTo > settled.lowest ? lane.passingFrom : countedTo
  const from = Math.max(settled.lowest, Math.min(countedTo, passingFrom))
  if (from >= shard.committedOffset()) return Effect.succeed(Math.max(0, bytes))
  const visit = (record: RecordCursor): void => {
    const { offset, valueEnd, valueStart } = record
    if (offset < from || settled.isSettled(offset)) return
    if (isLaterPart(record)) return settled.settle(offset)
    const splitSize = splitSizeOf(record)
    const size = splitSize || valueEnd - valueStart
    const isKept = (keepsAll || isPersistentRecord(record)) && offset + partCountOf(splitSize) <= shard.endOffset()
    if (!isKept) settled.settle(offset)
    if (isKept && offset >= countedTo) bytes += size
    else if (!isKept && offset < countedTo) bytes -= size
  }
  return replayShard(shard, from, (batch) => forEachRecord(batch, visit)).pipe(
    Effect.catchTag("OffsetOutOfRange", Effect.die),
    Effect.map(() => Math.max(0, bytes))
  )
}

/** Puts the unsettled messages of one lane behind those of another. */
export const copyMessages = (source: ShardLane, target: ShardLane): Effect.Effect<void, StorageError> =>
  Effect.gen(function* () {
    for (let offset = source.settled.lowest; offset < source.endOffset();) {
      const [found, nextOffset] = yield* awaitCallback<readonly [ReadonlyArray<StoredMessage>, number]>((resume) =>
        source.read(offset, 1024 * 1024, (...result) => resume(Effect.succeed(result)))
      )
      const isStored = yield* awaitCallback<boolean>((resume) => {
        const all = new Gathering(found.length + 1, { settled: (_, accepted) => resume(Effect.succeed(accepted)) }, 0)
        for (const { arrivedAtMs, message } of found) target.append(message, arrivedAtMs, undefined, all, 0)
        all.settled(0, true)
      })
      if (!isStored) return yield* definiteError({ reason: "io", message: `${source.name} cannot be copied to ${target.name}` })
      offset = nextOffset
    }
    target.wasGivenOut(target.endOffset())
  })
