/**
 * A `Rewrite` of the file engine: segment by segment, as compaction replaces them. Then the files of the write-ahead log are replaced too,
 * because a reused file keeps old frames beyond its end.
 */
import type { Rewrite } from "../../ports/Rewrite.js"
import { StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import type { FileLog } from "./FileLog.js"
import { FileShard, LogEntry } from "./FileShard.js"
import { frameKind } from "./wal/WalFrame.js"

const tryAgain = (message: string) => definiteError({ reason: "locked", message })

/** Resolves when all that was appended so far is durable in the write-ahead log. */
export const syncLog = async (log: FileLog): Promise<void> => {
  if (log.wal.error !== undefined) throw log.wal.error
  const nobody = new FileShard(log, { tenant: "", topic: "", partition: 0 }, 0, { durability: "fsync", cleanup: "delete" })
  await new Promise<void>((resolve, reject) =>
    log.log(
      new LogEntry(frameKind.mark, nobody, new Uint8Array(0), "fsync", 0, 0, (error) => (error ? reject(error) : resolve()))
    )
  )
}

/** Writes all that was appended so far to segments. */
export const flushLog = async (log: FileLog): Promise<void> => {
  await syncLog(log)
  const sequence = log.wal.cutSequence
  const ends = Array.from(log.writeBehind.dirty, (shard) => ({ shard, end: shard.committed }))
  await log.checkpoint("segments")
  const error = log.wal.error as StorageError | undefined
  if (error !== undefined && error.reason !== "full") throw error
  if (log.walSequence < sequence || ends.some(({ end, shard }) => !shard.removed && shard.tail.firstOffset(end) < end))
    throw log.wal.error ?? definiteError({ reason: "full", message: "there is no room for a checkpoint" })
}

/** The first segment that ends past the offset. Answers where the next begins; undefined if there is none. */
const rewriteNext = async (log: FileLog, shard: FileShard, offset: number, rewrite: Rewrite): Promise<number | undefined> => {
  const segment = shard.segments[shard.segmentIndexOf(offset)]
  if (segment === undefined || shard.removed) return undefined
  if (log.wal.error !== undefined) throw log.wal.error
  let doneBytes = 0
  if (await log.compaction.hasAny(segment, (batch) => rewrite.isStale(shard.id, batch))) {
    if (!segment.sealed) await log.sealDurably(segment)
    await log.compaction.convert(shard, segment, async (batch) => {
      const converted = await rewrite.convert(shard.id, batch)
      doneBytes += batch.length
      await rewrite.advance(batch.length)
      return converted
    })
  }
  await rewrite.advance(Math.max(0, segment.sizeBytes - doneBytes))
  return segment.endOffset
}

export const rewriteLog = async (log: FileLog, rewrite: Rewrite): Promise<void> => {
  // The files that a crash has left behind may hold batches in their old form.
  await log.audit.finish()
  await flushLog(log)
  const shards = Array.from(log.shardsByNumber.values(), (shard) => ({ shard, end: shard.stored }))
  rewrite.plan(shards.reduce((bytes, { shard }) => bytes + shard.sizeBytes(), 0))
  let damage: unknown
  for (const { end, shard } of shards) {
    try {
      for (let offset: number | undefined = 0; offset !== undefined && offset < end;) {
        const from: number = offset
        offset = await log.inCleaningTurn(() => rewriteNext(log, shard, from, rewrite))
      }
    } catch (error) {
      // A damaged shard holds up no other.
      if (!(error instanceof StorageError && error.reason === "corrupt")) throw error
      damage ??= error
    }
  }
  if (log.wal.error !== undefined) throw log.wal.error
  if (log.isCopied) throw tryAgain("a backup keeps the old files until it ends")
  log.files.retireAll()
  await flushLog(log)
  if (log.files.hasRetired || log.isCopied) throw tryAgain("a backup keeps the old files until it ends")
  await log.disk.syncDirectory(log.files.options.directory)
  await log.disk.syncDirectory(log.segmentsDirectory)
  if (damage !== undefined) throw damage
}
