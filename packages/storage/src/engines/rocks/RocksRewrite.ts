/**
 * A `Rewrite` of one shard of the RocksDB engine. Each batch keeps its key. The old values stay in RocksDB's files: see `RocksErasure`.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import type { Rewrite } from "../../ports/Rewrite.js"
import type { RocksLog } from "./RocksLog.js"
import type { RocksShard } from "./RocksShard.js"

const chunk = { bytesMax: 1024 * 1024 }

/** One chunk from an offset on. It must take turns with compaction. */
export const rewriteChunk = async (
  log: RocksLog,
  shard: RocksShard,
  range: { readonly from: number; readonly to: number },
  rewrite: Rewrite
): Promise<{ readonly nextOffset: number; readonly isChanged: boolean }> => {
  const read = await log.readStored(shard, range.from, range.to, chunk)
  const batches: Array<readonly [number, Uint8Array]> = []
  const freedByRun = new Map<number, number>()
  for (const batch of read.batches) {
    const converted = await rewrite.convert(shard.id, batch)
    const endOffset = batchEndOffset(batch)
    const run = shard.runs.find((one) => one.endOffset >= endOffset)
    if (converted === batch || run === undefined || run.firstOffset >= endOffset) continue
    freedByRun.set(run.firstOffset, (freedByRun.get(run.firstOffset) ?? 0) + batch.length - converted.length)
    batches.push([endOffset - 1, converted])
  }
  if (batches.length > 0) await log.rewrite({ shard, batches, freedByRun, cleanEnd: shard.cleanEnd })
  await rewrite.advance(read.batches.reduce((bytes, batch) => bytes + batch.length, 0))
  return { nextOffset: read.nextOffset, isChanged: batches.length > 0 }
}
