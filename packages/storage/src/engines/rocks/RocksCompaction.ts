/**
 * Compaction by key: reads a shard's batches and takes out the records that a later one with the same key replaces.
 *
 * What stays is said by `CompactionPass`. A batch that loses records keeps its key, because its last offset stays what it was.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { CompactionPass } from "../../compaction/CompactionPass.js"
import { dueCompactionEnd } from "../../compaction/CompactionPolicy.js"
import type { RocksLog } from "./RocksLog.js"
import type { RocksShard } from "./RocksShard.js"

/** Bytes that are read, and written, at once. */
const chunk = { bytesMax: 4 * 1024 * 1024 }

/** One pass, where it is due. Chunks are stored in offset order: after a crash no tombstone is gone before the values of its key. */
export const compact = async (
  log: RocksLog,
  shard: RocksShard,
  which: "due" | "all",
  tombstoneRetentionMs: number
): Promise<void> => {
  const limit = await dueCompactionEnd(shard, shard.runs, which, log.now())
  if (limit === undefined) return
  const nowMs = log.now()
  const pass = new CompactionPass({ cleanEnd: shard.cleanEnd, nowMs, tombstoneRetentionMs, cipher: shard.options.cipher })
  try {
    await runPass(log, shard, pass, limit)
  } finally {
    pass.close()
  }
}

const runPass = async (log: RocksLog, shard: RocksShard, pass: CompactionPass, limit: number): Promise<void> => {
  for (let from = Math.max(shard.start, shard.cleanEnd); from < limit && !pass.isFull && !shard.removed;) {
    const { batches, nextOffset } = await log.readStored(shard, from, limit, chunk)
    for (const batch of batches) await pass.note(batch)
    from = nextOffset
  }
  // It would go on serving what is replaced.
  shard.dropTail()
  const { endOffset: end } = pass
  const { runs } = shard
  let runIndex = 0
  for (let from = shard.start; from < end && !shard.removed;) {
    const read = await log.readStored(shard, from, end, chunk)
    const batches: Array<readonly [number, Uint8Array | undefined]> = []
    const freedByRun = new Map<number, number>()
    for (const batch of read.batches) {
      const left = await pass.filter(batch)
      if (left === batch) continue
      const endOffset = batchEndOffset(batch)
      while (runIndex < runs.length - 1 && runs[runIndex].endOffset < endOffset) runIndex++
      const { firstOffset } = runs[runIndex]
      freedByRun.set(firstOffset, (freedByRun.get(firstOffset) ?? 0) + batch.length - (left?.length ?? 0))
      batches.push([endOffset - 1, left])
    }
    from = read.nextOffset
    const cleanEnd = from < end ? shard.cleanEnd : end
    if (batches.length > 0 || cleanEnd > shard.cleanEnd) await log.rewrite({ shard, batches, freedByRun, cleanEnd })
  }
  shard.tombstonesDueMs = pass.tombstonesDueMs
}
