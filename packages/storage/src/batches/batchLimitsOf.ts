/**
 * The size limits for a writer that gathers the records of several callers in one batch.
 */
import type { Shard } from "../Shard.js"

export interface BatchLimits {
  /** The writer appends a batch as soon as it has this size. */
  readonly fullBytes: number
  /** If a caller's records make a batch larger than this, they begin a new batch, so that the engine refuses no other caller with them. */
  readonly sharedBytesMax: number
}

const fullBytesMax = 1024 * 1024
/** Assumed for a shard that does not state its limit. The file engine accepts this much even on an almost full disk. */
const lowestLimitBytes = 1024 * 1024 - 256

export const batchLimitsOf = (shard: Pick<Shard, "appendBytesMax">): BatchLimits => {
  const sharedBytesMax = shard.appendBytesMax?.() ?? lowestLimitBytes
  // The margin keeps splits rare, because a split encodes the batch again.
  return { fullBytes: Math.min(fullBytesMax, (sharedBytesMax * 7) / 8), sharedBytesMax }
}
