/**
 * Erases the records of removed shards from the files that all shards share. Removing a shard deletes only its own segments. Its records
 * also passed through the write-ahead log, the file of carried tails and the journals of replicas, which an idle node never overwrites.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { FileLog } from "./FileLog.js"
import type { FileShard } from "./FileShard.js"
import { syncLog } from "./rewriteLog.js"

export const erasureCheckIntervalMs = 60_000
/** An erasure writes new files for the write-ahead log, so it gathers the removals of this many checks. */
const checksPerErasure = 3

/** Counts the removals in the whole life of the directory. */
export const removalCountOf = ({ nextShardNumber, shardsByNumber }: FileLog): number => nextShardNumber - 1 - shardsByNumber.size

/** The shards that pass a test. There may be a million, so the search pauses. */
export const findShards = async (log: FileLog, test: (shard: FileShard) => boolean): Promise<Array<FileShard>> => {
  const found: Array<FileShard> = []
  const steps = new Steps("storage.erasure")
  for (const shard of log.shardsByNumber.values()) {
    if (test(shard)) found.push(shard)
    if (steps.isDue()) await steps.pause()
  }
  return found
}

const hasTrimmedRecords = ({ segments, start }: FileShard): boolean => (segments[0]?.baseOffset ?? start) < start

/** Rewrites the first segment of a journal without the entries that have been trimmed. */
const dropTrimmedEntries = async (log: FileLog, journal: FileShard): Promise<void> => {
  if (!hasTrimmedRecords(journal) || log.wal.error !== undefined) return
  const [segment] = journal.segments
  if (!segment.sealed) await log.sealDurably(segment)
  await log.compaction.convert(journal, segment, async (batch) => (batchEndOffset(batch) > journal.start ? batch : undefined))
}

/** Continues the write-ahead log in another file, and releases the earlier ones. It does nothing if there is no room for that file. */
const leaveCurrentFile = async (log: FileLog): Promise<void> => {
  const { files, wal } = log
  if (!files.hasSpare()) await log.checkpoint()
  // Appends would wait while the file is made, if the current one were sealed first.
  if (wal.error === undefined && !files.hasSpare() && files.mayGrow) await files.prepare()
  if (wal.error !== undefined || !files.hasSpare()) return
  files.sealCurrent()
  await syncLog(log)
  await log.checkpoint()
}

/** Afterwards, the parts of the files that the log needs, and that a backup copies, have no record of the shards that were removed before. */
export const dropRemovedRecords = async (log: FileLog): Promise<void> => {
  log.carried.expire()
  await leaveCurrentFile(log)
  for (const journal of await findShards(log, (shard) => shard.options.syncsAlone === true && hasTrimmedRecords(shard)))
    await log.inCleaningTurn(() => dropTrimmedEntries(log, journal))
}

export class Erasure {
  /** A start cannot know which removals the previous process has erased, so it erases once more. */
  #erasedCount = 0
  #previousCount: number
  #checks = 0

  constructor(private readonly log: FileLog) {
    this.#previousCount = removalCountOf(log)
  }

  /** To be called every `erasureCheckIntervalMs`. If it rejects, or if the disk is short of space, the next call tries again. */
  async check(): Promise<void> {
    const { log } = this
    // A journal may not have trimmed the entries of the latest removals yet, so those count only for the next erasure.
    const settledCount = this.#previousCount
    this.#previousCount = removalCountOf(log)
    if (this.#previousCount === this.#erasedCount || ++this.#checks < checksPerErasure) return
    if (log.wal.error !== undefined || log.reserve?.isLow() === true) return
    // A reused file keeps old frames beyond its end.
    log.files.retire()
    await dropRemovedRecords(log)
    // The replaced segments are removed once a catalog has forgotten them.
    await log.checkpoint()
    if (log.files.hasRetired) return
    this.#erasedCount = settledCount
    this.#checks = 0
  }
}
