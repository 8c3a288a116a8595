/**
 * Spares idle shards the check of `dueCompactionEnd`, which goes through all their runs. A shard with too few new records for a compaction
 * would otherwise be checked in every pass, for as long as it is idle.
 */
import { compacts, type Shard, type ShardOptions } from "../../Shard.js"
import type { RetainedRun } from "../Retention.js"
import { type CompactedShard, dueCompactionEnd } from "./CompactionPolicy.js"

type CheckedShard = CompactedShard & Pick<Shard, "committedOffset" | "sizeBytes">

/** Everything but the time on which the result of a check depends. */
interface Inputs {
  readonly options: ShardOptions
  readonly cleanEnd: number
  readonly committedOffset: number
  readonly sizeBytes: number
  readonly endMax: number | undefined
}

/** The inputs of each shard's latest check, if that has found no compaction due. */
const declinedByShard = new WeakMap<CheckedShard, Inputs>()

const dependsOnTime = ({ compactionLagMaxMs, compactionLagMs = 0 }: ShardOptions): boolean =>
  (compactionLagMs > 0 && compactionLagMs < Number.MAX_SAFE_INTEGER) ||
  (compactionLagMaxMs !== undefined && compactionLagMaxMs < Number.MAX_SAFE_INTEGER)

/** Returns false only if `checkCompaction` would find nothing due. It allocates nothing. */
export const needsCompactionCheck = (shard: CheckedShard, nowMs: number): boolean => {
  const { cleanEnd, options, tombstonesDueMs } = shard
  if (!compacts(options.cleanup) || shard.sizeBytes() === 0) return false
  if (tombstonesDueMs !== undefined && tombstonesDueMs <= nowMs) return true
  if (cleanEnd >= shard.committedOffset()) return false
  const declined = declinedByShard.get(shard)
  return (
    declined?.options !== options ||
    declined.cleanEnd !== cleanEnd ||
    declined.committedOffset !== shard.committedOffset() ||
    declined.sizeBytes !== shard.sizeBytes() ||
    declined.endMax !== options.compactionEndMax?.()
  )
}

/** As `dueCompactionEnd`. `runs` must be all committed runs of the shard. */
export const checkCompaction = async (
  shard: CheckedShard,
  runs: Iterable<RetainedRun>,
  which: "due" | "all",
  nowMs: number
): Promise<number | undefined> => {
  const { cleanEnd, options } = shard
  const endMax = options.compactionEndMax?.()
  const inputs = { options, cleanEnd, committedOffset: shard.committedOffset(), sizeBytes: shard.sizeBytes(), endMax }
  const end = await dueCompactionEnd(shard, runs, which, nowMs)
  if (end === undefined && !dependsOnTime(options)) declinedByShard.set(shard, inputs)
  else declinedByShard.delete(shard)
  return end
}
