/**
 * Applies retention and compaction to one shard of the file engine, and seals its active segment when that is due.
 */
import { batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import { compacts, retains } from "../../../Shard.js"
import { mayNeedCompaction } from "../../../compaction/CompactionPolicy.js"
import { retentionCut } from "../../../shards/Retention.js"
import type { Compaction } from "./Compaction.js"
import type { FileShard } from "../FileShard.js"
import type { Segment } from "../segments/Segment.js"
import { isNoSpace } from "../../../disk/StorageFailure.js"
import type { WriteBehind } from "../checkpoints/WriteBehind.js"

export interface CleaningHost {
  readonly hooks: { readonly now: () => number }
  readonly writeBehind: WriteBehind
  readonly compaction: Compaction
  flush(shard: FileShard): Promise<void>
  seal(growing: Segment): Promise<void>
}

/** Cleaning must go on if the disk is too full for the seal. */
const sealIfRoom = (log: CleaningHost, growing: Segment): Promise<void> =>
  log.seal(growing).catch((error) => (isNoSpace(error) ? undefined : Promise.reject(error)))

/** Seals a segment that has grown for as long as its shard allows, or whose records have all been trimmed, so that its space can be freed. */
const sealAged = async (log: CleaningHost, shard: FileShard): Promise<void> => {
  const growing = shard.segments.at(-1)
  const { segmentMs } = shard.options
  if (segmentMs === undefined || growing === undefined || growing.sealed) return
  const isTrimmed = growing.endOffset > growing.baseOffset && shard.startOffset() >= growing.endOffset
  if (isTrimmed || log.hooks.now() - growing.openedAtMs > segmentMs) await sealIfRoom(log, growing)
}

const retain = async (log: CleaningHost, shard: FileShard): Promise<void> => {
  const { retentionMs, retentionBytes } = shard.options
  if (retentionMs === undefined && retentionBytes === undefined) return
  const nowMs = log.hooks.now()
  const cut = retentionCut(shard.committedRuns(), shard.sizeBytes(), { retentionMs, retentionBytes, nowMs }, shard.keptFrom?.())
  const growing = shard.segments.at(-1)
  if (growing !== undefined && !growing.sealed) {
    // A segment that grows slowly is sealed early, so that it can be removed when its retention ends.
    const isOld = retentionMs !== undefined && nowMs - growing.openedAtMs > retentionMs / 4
    if (isOld || (cut !== undefined && cut >= growing.endOffset)) await sealIfRoom(log, growing)
  }
  if (cut !== undefined && !shard.removed) shard.moveStart(cut)
}

const compact = async (log: CleaningHost, shard: FileShard, which: "due" | "all"): Promise<void> => {
  if (which === "all" || log.writeBehind.isRollDue(shard)) {
    await log.flush(shard)
    const growing = shard.segments.at(-1)
    if (growing !== undefined) await log.seal(growing)
  }
  await log.compaction.run(shard, which)
}

export const cleanShard = async (log: CleaningHost, shard: FileShard, which: "due" | "all"): Promise<void> => {
  if (!compacts(shard.options.cleanup)) await sealAged(log, shard)
  if (retains(shard.options.cleanup)) await retain(log, shard)
  if (compacts(shard.options.cleanup)) await compact(log, shard, which)
}

const mayNeedCompacting = (log: CleaningHost, shard: FileShard, which: "due" | "all", nowMs: number): boolean => {
  if (which === "all" || log.writeBehind.isRollDue(shard, nowMs)) return true
  const { cleanEnd } = shard
  let bytes = 0
  let dirtyBytes = 0
  for (const { endOffset, sealed, sizeBytes } of shard.segments) {
    if (sealed) bytes += sizeBytes
    if (sealed && endOffset > cleanEnd) dirtyBytes += sizeBytes
  }
  return mayNeedCompaction(shard, bytes, dirtyBytes, nowMs)
}

/**
 * Returns false only if `cleanShard` would do nothing at `nowMs` or at any earlier time. It is synchronous and cheap, because most of very many
 * shards are only looked at.
 */
export const mayNeedCleaning = (log: CleaningHost, shard: FileShard, which: "due" | "all", nowMs: number): boolean => {
  const { options, segments, tail } = shard
  if (segments.length === 0 && tail.count === 0) return false
  const { cleanup, retentionBytes, retentionMs = Number.POSITIVE_INFINITY, segmentMs = Number.POSITIVE_INFINITY } = options
  if (compacts(cleanup) && mayNeedCompacting(log, shard, which, nowMs)) return true
  if (compacts(cleanup) && !retains(cleanup)) return false
  const oldestBytes = segments.length > 0 ? segments[0].sizeBytes : tail.at(0).length
  if (retentionBytes !== undefined && shard.sizeBytes() - oldestBytes >= retentionBytes) return true
  const oldestMs = segments.length > 0 ? segments[0].maxTimestampMs : batchMaxTimestampMs(tail.at(0))
  if (oldestMs < nowMs - retentionMs) return true
  const last = segments.length > 0 ? segments[segments.length - 1] : undefined
  if (last === undefined || last.sealed) return false
  return (
    nowMs - last.openedAtMs > Math.min(segmentMs, retentionMs / 4) ||
    (options.segmentMs !== undefined && shard.start >= last.endOffset)
  )
}
