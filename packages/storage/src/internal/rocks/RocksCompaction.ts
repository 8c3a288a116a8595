/**
 * Compaction by key: reads a shard's batches and takes out the records that a later one with the same key replaces.
 *
 * What stays is said by `LiveRecords`. A batch that loses records keeps its key, because its last offset stays what it was.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { compacts } from "../../Shard.js"
import { compactableRuns } from "../compactableRuns.js"
import { LiveRecords } from "../LiveRecords.js"
import { batchKey } from "./RocksKeys.js"
import type { RocksLog } from "./RocksLog.js"
import { scan } from "./RocksReads.js"
import type { RocksShard } from "./RocksShard.js"

/** Bytes of changed batches that are written at once. */
const chunkBytes = 4 * 1024 * 1024
/** Newest offsets held in memory for one pass; what more there is waits for the next. */
const keysMax = 1_000_000

const oldEnough = ({ cleanEnd, options, runs }: RocksShard, nowMs: number) =>
  compactableRuns(runs, { cleanEnd, lagMs: options.compactionLagMs, nowMs })

/** True where a pass would be worth reading everything once; `all`: where there is anything to look at. */
export const wantsCompaction = (shard: RocksShard, which: "due" | "all", nowMs: number): boolean => {
  if (!compacts(shard.options.cleanup) || shard.removed) return false
  let clean = 0
  let dirty = 0
  for (const { endOffset, sizeBytes } of oldEnough(shard, nowMs)) {
    if (endOffset > shard.cleanEnd) dirty += sizeBytes
    else clean += sizeBytes
  }
  return dirty > 0 && (which === "all" || dirty * 2 >= clean)
}

export const compact = async (log: RocksLog, shard: RocksShard, tombstonesBeforeMs: number): Promise<void> => {
  const { database } = log
  const { number } = shard
  const live = new LiveRecords()
  let noted = oldEnough(shard, log.now()).at(-1)?.endOffset ?? 0
  const dirty = { gte: batchKey(number, Math.max(shard.start, shard.cleanEnd)), lt: batchKey(number, noted) }
  await scan(database, dirty, (_, batch) => {
    live.note(batch, 0)
    if (live.keyCount <= keysMax) return !shard.removed
    noted = batchEndOffset(batch)
    return false
  })
  // A transaction that has not ended is looked at by a later pass.
  const limit = Math.min(noted, live.limitOffset)
  if (limit <= shard.cleanEnd || shard.removed) return
  const { runs } = shard
  let from = shard.start
  while (from < limit && !shard.removed) {
    const batches: Array<readonly [number, Uint8Array | undefined]> = []
    const freedByRun = new Map<number, number>()
    let bytes = 0
    let runIndex = 0
    const range = { gte: batchKey(number, from), lt: batchKey(number, limit) }
    const isAll = await scan(database, range, (_, batch) => {
      const endOffset = batchEndOffset(batch)
      from = endOffset
      const left = live.left(batch, 0, batch.length, tombstonesBeforeMs)
      if (left?.length === batch.length) return true
      while (runIndex < runs.length - 1 && runs[runIndex].endOffset < endOffset) runIndex++
      const { firstOffset } = runs[runIndex]
      freedByRun.set(firstOffset, (freedByRun.get(firstOffset) ?? 0) + batch.length - (left?.length ?? 0))
      batches.push([endOffset - 1, left])
      bytes += 64 + (left?.length ?? 0)
      return bytes < chunkBytes
    })
    if (isAll) from = limit
    await log.rewrite({ shard, batches, freedByRun, cleanEnd: isAll ? limit : shard.cleanEnd })
  }
  // It still has what was replaced.
  shard.dropTail()
}
