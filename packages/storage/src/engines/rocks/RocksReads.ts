/**
 * Reads of the database. They run on threads of the pool; each sees the database as it was when it began.
 */
import { batchEndOffset, batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { ReadOptions, ReadResult } from "../../Shard.js"
import { batchPasses, offsetInBatch } from "../../shards/BatchTail.js"
import type { RangeOptions, RocksReader } from "./RocksDatabase.js"
import { batchKey } from "./RocksKeys.js"
import type { RocksShard } from "./RocksShard.js"

const pieceBytes = 1024 * 1024
const pieceCount = 1000
/** With a key filter, how many bytes one call looks through before it gives others their turn. */
const filterBytesMax = 4 * 1024 * 1024

/** Visits keys and values in order until `visit` says false; true where it never did. */
export const scan = async (
  database: RocksReader,
  range: RangeOptions,
  visit: (key: Buffer, value: Buffer) => boolean
): Promise<boolean> => {
  const iterator = database.iterator({ highWaterMarkBytes: pieceBytes, ...range })
  try {
    for (;;) {
      const rows = await iterator.nextv(pieceCount)
      if (rows.length === 0) return true
      for (const [key, value] of rows) if (!visit(key, value)) return false
    }
  } finally {
    await iterator.close()
  }
}

/** Reads a few rows of the whole database with an iterator of their own. `next` is where the next step begins, if there were any. */
export const readStep = async (database: RocksReader, from: Buffer) => {
  const iterator = database.iterator({ gte: from, lt: Buffer.of(0xff), highWaterMarkBytes: pieceBytes / 2 })
  try {
    const rows = await iterator.nextv(pieceCount)
    const last = rows.at(-1)
    return { rows, next: last && Buffer.concat([last[0], Buffer.of(0)]) }
  } finally {
    await iterator.close()
  }
}

/** Batches that hold `from` or later and end before `limit`; where there is nothing to be found, `nextOffset` says how far it was looked. */
export const readStored = async (
  database: RocksReader,
  shardNumber: number,
  from: number,
  limit: number,
  { bytesMax, keyFilter }: ReadOptions
): Promise<ReadResult> => {
  const batches: Array<Uint8Array> = []
  const cursor = new RecordCursor()
  let bytes = 0
  let seenBytes = 0
  let nextOffset = from
  const range = {
    gte: batchKey(shardNumber, from),
    lt: batchKey(shardNumber, limit),
    highWaterMarkBytes: keyFilter === undefined ? Math.min(Math.max(bytesMax, 1), pieceBytes) : pieceBytes
  }
  const isAll = await scan(database, range, (_, batch) => {
    seenBytes += batch.length
    if (keyFilter !== undefined && !batchPasses(batch, keyFilter, cursor)) {
      nextOffset = batchEndOffset(batch)
      return seenBytes < filterBytesMax
    }
    if (batches.length > 0 && bytes + batch.length > bytesMax) return false
    batches.push(batch)
    bytes += batch.length
    nextOffset = batchEndOffset(batch)
    return bytes < bytesMax
  })
  return { batches, nextOffset: isAll ? limit : nextOffset }
}

/** First offset whose record is not older; the committed offset where there is none. */
export const findTimestamp = async (database: RocksReader, shard: RocksShard, timestampMs: number): Promise<number> => {
  const { committed } = shard
  for (const run of shard.runs) {
    if (run.maxTimestampMs < timestampMs || run.endOffset <= shard.start) continue
    let found: number | undefined
    const range = { gte: batchKey(shard.number, run.firstOffset), lt: batchKey(shard.number, run.endOffset) }
    await scan(database, range, (_, batch) => {
      if (batchMaxTimestampMs(batch) < timestampMs) return true
      const offset = offsetInBatch(batch, timestampMs)
      if (offset < batchEndOffset(batch)) found = offset
      return found === undefined
    })
    if (found !== undefined && found < committed) return Math.max(found, shard.start)
  }
  return committed
}
