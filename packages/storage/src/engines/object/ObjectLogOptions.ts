/**
 * What the object engine lets its composer choose, with the defaults.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type * as Effect from "effect/Effect"
import type { StorageError } from "../../StorageError.js"
import type { GroupOptions } from "./GroupWriter.js"

/** Of an engine whose store other nodes use too. */
export interface Sharing {
  readonly nodeId: number
  /** Asked before a shard is taken from another node. Fails where it is not this node's at this moment. */
  mayTake(id: ShardId): Effect.Effect<void, StorageError>
}

export interface ObjectLogOptions extends GroupOptions {
  /** Largest batch; 16 MiB. */
  readonly batchBytesMax: number
  /** Bytes that may wait to be stored before appends are refused as `full`; 64 MiB. Appenders are asked to slow down at half of it. */
  readonly gatheredBytesMax: number
  /** Largest segment that batches are gathered into; 64 MiB. It is held in memory while it is made. */
  readonly segmentBytes: number
  /** The longest time that batches stay in the log before they are merged; 10 minutes. */
  readonly mergeAfterMs: number
  /** The log is merged sooner when it has this many objects, and shared objects when a shard has this many runs in them; 64. */
  readonly mergeRunsMax: number
  /** The log is also merged when it has this many bytes. One step of a merge holds about as many in memory; 128 MiB. */
  readonly mergeBytes: number
  /** A merge gives a shard a segment of its own if it moves at least this many of the shard's bytes; 8 MiB. */
  readonly ownSegmentBytes: number
  /** The longest time that batches stay in shared objects before they move to a segment; 24 hours. */
  readonly sharedMsMax: number
  /** How long a shared object may hold deleted batches before it is rewritten; 1 hour. */
  readonly purgeAfterMs: number
  /** Unmerged bytes from which appenders are asked to slow down; 2 GiB. At twice as many, appends are refused as `full`. */
  readonly unmergedBytesMax: number
  /** How long compaction keeps the record that removes a key; 5 minutes. */
  readonly tombstoneRetentionMs: number
  /** Batches kept in memory for readers; 128 MiB. */
  readonly cacheBytes: number
  /** Asked for ahead of whoever reads on and on; 16 MiB. */
  readonly readAheadBytes: number
  /** Objects of the log after which a checkpoint is written; 64. */
  readonly checkpointObjects: number
  /** How long the owner waits before he opens another log where his own was ended; twice as long each time, up to a minute; 1 s. In a cluster, a quarter of it. */
  readonly reopenMs: number
}

export const objectLogDefaults: ObjectLogOptions = {
  gatherMs: 250,
  groupBytes: 8 * 1024 * 1024,
  putsMax: 4,
  retryMs: 250,
  batchBytesMax: 16 * 1024 * 1024,
  gatheredBytesMax: 64 * 1024 * 1024,
  segmentBytes: 64 * 1024 * 1024,
  mergeAfterMs: 10 * 60 * 1000,
  mergeRunsMax: 64,
  mergeBytes: 128 * 1024 * 1024,
  ownSegmentBytes: 8 * 1024 * 1024,
  sharedMsMax: 24 * 60 * 60 * 1000,
  purgeAfterMs: 60 * 60 * 1000,
  unmergedBytesMax: 2 * 1024 * 1024 * 1024,
  tombstoneRetentionMs: 5 * 60 * 1000,
  cacheBytes: 128 * 1024 * 1024,
  readAheadBytes: 16 * 1024 * 1024,
  checkpointObjects: 64,
  reopenMs: 1000
}

/** Batches that wait for the store, a step of a merge and a new segment are held in memory, so they keep to their shares of the budget. */
export const withinBudget = (options: ObjectLogOptions, { of }: Budget): ObjectLogOptions => ({
  ...options,
  get mergeBytes() {
    return of.objectMerge.capped(options.mergeBytes)
  },
  get segmentBytes() {
    return of.objectSegment.capped(options.segmentBytes)
  },
  get gatheredBytesMax() {
    return Math.min(options.gatheredBytesMax, Math.max(of.objectWrites.bytesMax, 2 * options.batchBytesMax))
  }
})

export const resolveObjectLogOptions = (
  given: {
    readonly [K in keyof ObjectLogOptions]?: ObjectLogOptions[K] | undefined
  }
): ObjectLogOptions => {
  const chosen = Object.fromEntries(
    Object.keys(objectLogDefaults).flatMap((name) => {
      const value = given[name as keyof ObjectLogOptions]
      return value === undefined ? [] : [[name, value]]
    })
  )
  return { ...objectLogDefaults, ...chosen }
}
