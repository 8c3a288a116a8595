/**
 * Leader epochs [KIP-320]: a client learns by them that its metadata are stale, and whether what it has read is still in the log.
 *
 * Readers see only committed records, so a new leader has either all that they have read, or none (the only replica was removed). Logs never
 * diverge in between, and no table of epochs is kept.
 */
import { firstEpochOf } from "@effectmq/metadata/core/placement/Placement"
import { readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Partition } from "./Partition.js"

export const noEpoch = -1

/** The error for a request that takes `believed` for the current epoch. */
export const epochErrorCode = (current: number, believed: number): number => {
  if (believed < 0 || believed === current) return ErrorCode.none
  return believed < current ? ErrorCode.fencedLeaderEpoch : ErrorCode.unknownLeaderEpoch
}

/**
 * The epoch that is written into new batches. Two kinds of engine get none. A shared store outlives the metadata, and a Java consumer that
 * has read an epoch ignores metadata with a lower one. Memory is emptied by a restart within one epoch, and a consumer that validated its
 * offset then would go to the end instead of following its reset policy.
 */
export const batchEpochOf = (current: number, { isShared, name }: ShardEngineService): number =>
  isShared === true || name === "memory" ? noEpoch : current

/** Monitoring tools ask for the start of every partition again and again, and that offset rarely changes. */
const lastLookups = new WeakMap<Partition, { readonly offset: number; readonly epoch: number }>()

/**
 * The epoch in which the record at this offset was written, and the current epoch at the end of the log. It is unknown for a record that is only
 * in the tier or cannot be read, because the start of a partition must be available without them.
 */
export const epochAt = (partition: Partition, offset: number): Effect.Effect<number> =>
  Effect.gen(function* () {
    const { batchEpoch, leaderEpoch, shard } = partition
    if (leaderEpoch === 0 || offset >= shard.committedOffset()) return leaderEpoch
    if (batchEpoch === noEpoch || offset < (shard.localStartOffset?.() ?? 0)) return noEpoch
    const last = lastLookups.get(partition)
    if (last?.offset === offset) return last.epoch
    const [batch] = (yield* shard.read(offset, { bytesMax: 1 })).batches
    const epoch = batch === undefined ? noEpoch : readBatchHeader(batch).partitionLeaderEpoch
    lastLookups.set(partition, { offset, epoch })
    return epoch
  }).pipe(Effect.orElseSucceed(() => noEpoch))

/** The offset up to which a consumer that last read in `epoch` may trust its position. */
export const epochEndOffset = (partition: Partition, epoch: number): Effect.Effect<number, StorageError | OffsetOutOfRange> =>
  Effect.gen(function* () {
    const { batchEpoch, shard, topic } = partition
    const startOffset = shard.startOffset()
    const endOffset = shard.committedOffset()
    if (epoch >= Math.min(batchEpoch, firstEpochOf(topic, partition.index)) || startOffset === endOffset) return endOffset
    const [first] = (yield* shard.read(startOffset, { bytesMax: 1 })).batches
    if (first === undefined) return endOffset
    const { baseOffset, partitionLeaderEpoch } = readBatchHeader(first)
    // Batches of other protocols have no epoch. Nor have those that were moved here out of a shared store, which may be old.
    const isLater = partitionLeaderEpoch === noEpoch ? topic.formerEngines === undefined : partitionLeaderEpoch > epoch
    return isLater ? Math.max(baseOffset, startOffset) : endOffset
  })
