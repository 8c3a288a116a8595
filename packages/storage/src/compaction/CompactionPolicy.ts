/**
 * When a shard is compacted, and how far, for every engine.
 */
import { batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import { compacts, type Shard, type ShardOptions } from "../Shard.js"
import type { RetainedRun } from "../shards/Retention.js"

export interface CompactedShard extends Pick<Shard, "read" | "startOffset"> {
  readonly options: ShardOptions
  /** What lies before was left by a compaction. */
  readonly cleanEnd: number
  /** Of the last pass. It is not stored: after a restart, expired tombstones wait for a pass that is due for another reason. */
  readonly tombstonesDueMs: number | undefined
}

/** Of shards that do not say. The broker's own are replayed at each start, so they are kept shorter than Kafka's. */
const usualDirtyRatio = 1 / 3

/** How long new records of a compacted shard may be stored together with older ones. */
export const rollMsOf = ({ cleanup, compactionLagMaxMs, segmentMs }: ShardOptions): number =>
  compacts(cleanup)
    ? Math.min(segmentMs ?? Number.POSITIVE_INFINITY, compactionLagMaxMs ?? Number.POSITIVE_INFINITY)
    : Number.POSITIVE_INFINITY

/** Whether the first dirty batch is older than the greatest lag allows. Damage is left for the pass to report. */
const isOverdue = async (shard: CompactedShard, nowMs: number): Promise<boolean> => {
  const { compactionLagMaxMs } = shard.options
  if (compactionLagMaxMs === undefined || compactionLagMaxMs > nowMs) return false
  const read = shard.read(Math.max(shard.cleanEnd, shard.startOffset()), { bytesMax: 1 })
  return Effect.runPromise(
    Effect.match(read, {
      onSuccess: ({ batches: [first] }) => first !== undefined && batchMaxTimestampMs(first) < nowMs - compactionLagMaxMs,
      onFailure: () => true
    })
  )
}

/** The greatest lag pauses compaction, and then expired tombstones stay too. */
const isEnabled = ({ cleanup, compactionLagMs }: ShardOptions): boolean =>
  compacts(cleanup) && compactionLagMs !== Number.MAX_SAFE_INTEGER

/**
 * Returns false only if `dueCompactionEnd` would find no pass due at `nowMs` or at any earlier time. `bytes` is the size of all runs, and
 * `dirtyBytes` the size of those that end after `cleanEnd`. Every engine skips its idle shards with this test.
 */
export const mayNeedCompaction = (shard: CompactedShard, bytes: number, dirtyBytes: number, nowMs: number): boolean => {
  const { options, tombstonesDueMs = Number.POSITIVE_INFINITY } = shard
  if (bytes === 0 || !isEnabled(options)) return false
  if (tombstonesDueMs <= nowMs) return true
  const { compactionLagMaxMs = Number.POSITIVE_INFINITY, dirtyRatioMin = usualDirtyRatio } = options
  return dirtyBytes > 0 && (dirtyBytes > bytes * dirtyRatioMin || compactionLagMaxMs <= nowMs)
}

/**
 * Calls `mayNeedCompaction` for a shard with a list of runs, and visits only the dirty ones. Runs that reach beyond `compactionEndMax` do not
 * count, because a follower can keep such a run for as long as the shard is idle.
 */
export const runsMayNeedCompaction = <Run extends Pick<RetainedRun, "endOffset">>(
  shard: CompactedShard & Pick<Shard, "sizeBytes"> & { readonly runs: ReadonlyArray<Run> },
  bytesOf: (run: Run) => number,
  nowMs: number
): boolean => {
  const { cleanEnd, options, runs } = shard
  if (!isEnabled(options)) return false
  let bytes = shard.sizeBytes()
  let dirtyBytes = 0
  let endMax: number | undefined
  for (let at = runs.length - 1; at >= 0 && runs[at].endOffset > cleanEnd; at--) {
    endMax ??= options.compactionEndMax?.() ?? Number.POSITIVE_INFINITY
    if (runs[at].endOffset > endMax) bytes -= bytesOf(runs[at])
    else dirtyBytes += bytesOf(runs[at])
  }
  return mayNeedCompaction(shard, bytes, dirtyBytes, nowMs)
}

/**
 * The offset up to which to compact now; undefined where no pass is due. It lies before the first dirty run with a record that is younger
 * than the least lag. `all` does not wait until a pass is worth its cost.
 */
export const dueCompactionEnd = async (
  shard: CompactedShard,
  runs: Iterable<RetainedRun>,
  which: "due" | "all",
  nowMs: number
): Promise<number | undefined> => {
  const { cleanEnd, options, tombstonesDueMs = Number.POSITIVE_INFINITY } = shard
  const { compactionLagMs = 0, dirtyRatioMin = usualDirtyRatio } = options
  if (!isEnabled(options)) return undefined
  let end: number | undefined
  let bytes = 0
  let dirtyBytes = 0
  const endMax = options.compactionEndMax?.() ?? Number.POSITIVE_INFINITY
  const passedMs = nowMs - postponedMs()
  for (const { endOffset, maxTimestampMs, sizeBytes } of runs) {
    if (endOffset > cleanEnd) {
      if (endOffset > endMax) break
      if (compactionLagMs > 0 && maxTimestampMs > passedMs - compactionLagMs) break
      dirtyBytes += sizeBytes
    }
    bytes += sizeBytes
    end = endOffset
  }
  if (tombstonesDueMs <= passedMs) return end
  if (dirtyBytes === 0) return undefined
  return which === "all" || dirtyBytes > bytes * dirtyRatioMin || (await isOverdue(shard, nowMs)) ? end : undefined
}
