/**
 * What the object engine lets its composer choose, with the defaults.
 */
import type { GroupOptions } from "./GroupWriter.js"

export interface ObjectLogOptions extends GroupOptions {
  /** Largest batch; 16 MiB. */
  readonly batchBytesMax: number
  /** Bytes that may wait to be stored before appends are refused as `full`; 64 MiB. Appenders are asked to slow down at half of it. */
  readonly gatheredBytesMax: number
  /** Largest segment that batches are gathered into; 64 MiB. It is held in memory while it is made. */
  readonly segmentBytes: number
  /** How long batches lie in the log, where those of all shards are, before they move to a segment of their shard; 10 minutes. */
  readonly mergeAfterMs: number
  /** They move sooner where a shard has this many objects in the log; 64. */
  readonly mergeRunsMax: number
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
  tombstoneRetentionMs: 5 * 60 * 1000,
  cacheBytes: 128 * 1024 * 1024,
  readAheadBytes: 16 * 1024 * 1024,
  checkpointObjects: 64,
  reopenMs: 1000
}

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
