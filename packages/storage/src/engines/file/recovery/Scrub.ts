/**
 * One pass that reads everything the engine has stored and verifies its checksums, so that damage is found before a reader or a restart needs
 * the data.
 *
 * The content of the catalog, of the write-ahead log and of the carried tails is also in memory, so the pass repairs damage to them itself. A damaged segment is
 * noted in `SegmentTables.damaged` until it is replaced from another replica.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { type DiskFile, DiskError, readFully } from "../../../disk/Disk.js"
import { StorageError } from "../../../StorageError.js"
import { ScratchMemory } from "../../../batches/ScratchMemory.js"
import { verifyCatalog } from "../checkpoints/Catalog.js"
import type { FileLog } from "../FileLog.js"
import type { FileShard } from "../FileShard.js"
import { flushLog } from "../rewriteLog.js"
import type { Segment } from "../segments/Segment.js"
import { readBlock } from "../checkpoints/TailsFile.js"
import { decodeWalHeader, intactFramesEnd, walHeaderSizeBytes } from "../wal/WalFrame.js"

/** Each step yields the number of bytes that it has read. The caller pauses between steps. */
type Steps<Result = void> = AsyncGenerator<number, Result>

export interface ScrubReports {
  damaged(message: string): void
  repaired(message: string): void
}

const stepBytes = 512 * 1024
const carriedEveryBytes = 2 * 1024 * 1024 * 1024

/** A full disk or a lack of descriptors says nothing about the stored bytes. */
const isDamage = (error: unknown): error is Error =>
  (error instanceof StorageError && error.reason === "corrupt") || (error instanceof DiskError && error.code !== "ENOSPC")

const scrubCatalog = async (log: FileLog, reports: ScrubReports): Promise<void> => {
  const problem = await verifyCatalog(log.disk, log.options.directory).then(
    (exists) => (exists ? undefined : `the catalog of ${log.options.directory} is missing`),
    (error) => (isDamage(error) ? error.message : Promise.reject(error))
  )
  if (problem === undefined) return
  reports.damaged(problem)
  await log.checkpoint()
  if (log.wal.error === undefined) reports.repaired("the catalog was written again from memory")
}

/** A run of frames that an earlier pass has found intact. */
interface VerifiedRun {
  readonly sizeBytes: number
  readonly checksum: number
}

/**
 * Synced frames do not change until their file is reused with another sequence number. Later passes therefore compare one checksum for a
 * whole run, which costs a fraction of what verifying thousands of small frames does.
 */
const verifiedByFile = new WeakMap<DiskFile, { readonly sequence: number; readonly runsByPosition: Map<number, VerifiedRun> }>()

const verifiedRunsOf = (file: DiskFile, sequence: number): Map<number, VerifiedRun> => {
  const verified = verifiedByFile.get(file)
  if (verified?.sequence === sequence) return verified.runsByPosition
  const runsByPosition = new Map<number, VerifiedRun>()
  verifiedByFile.set(file, { sequence, runsByPosition })
  return runsByPosition
}

/** Returns the position of the first damage before `end`, if there is any. */
async function* scrubWalFile(log: FileLog, file: DiskFile, sequence: number, end: number): Steps<number | undefined> {
  const memory = new ScratchMemory()
  const read = async (position: number, bytesMax: number) => {
    const bytes = memory.take(Math.min(bytesMax, end - position))
    const count = await readFully(log.disk, file, bytes, position).catch((error) => (isDamage(error) ? 0 : Promise.reject(error)))
    return bytes.subarray(0, count)
  }
  const header = decodeWalHeader(await read(0, walHeaderSizeBytes))
  memory.release()
  if (header?.sequence !== sequence) return 0
  const runsByPosition = verifiedRunsOf(file, sequence)
  const intactBytesAt = async (position: number, bytesMax: number): Promise<number> => {
    const bytes = await read(position, bytesMax)
    const run = runsByPosition.get(position)
    if (run !== undefined && run.sizeBytes <= bytes.length && crc32c(bytes, 0, run.sizeBytes) === run.checksum)
      return run.sizeBytes
    const sizeBytes = await finishInSteps("storage.scrub", intactFramesEnd(bytes, header.salt))
    // The last run of a file may still grow.
    if (sizeBytes > 0 && position + sizeBytes < end)
      runsByPosition.set(position, { sizeBytes, checksum: crc32c(bytes, 0, sizeBytes) })
    return sizeBytes
  }
  for (let position = walHeaderSizeBytes; position < end && sequence >= log.walSequence;) {
    // The second read is for a frame that is larger than a step.
    const intactBytes =
      (await intactBytesAt(position, stepBytes)) || (await intactBytesAt(position, log.batchBytesMax + stepBytes))
    memory.release()
    if (intactBytes === 0) return position
    position += intactBytes
    yield intactBytes
  }
  return undefined
}

async function* scrubWal(log: FileLog, reports: ScrubReports): Steps {
  for (const { end, file, sequence } of log.files.syncedParts()) {
    const position = sequence < log.walSequence ? undefined : yield* scrubWalFile(log, file, sequence, end)
    // A checkpoint may have released the file meanwhile, and the log may be writing it again.
    if (position === undefined || sequence < log.walSequence) continue
    reports.damaged(`${file.path} is damaged at ${position}`)
    log.files.retireAll()
    await flushLog(log)
    return reports.repaired(`the content of ${file.path} was written to segments from memory`)
  }
}

async function* scrubCarried(log: FileLog, reports: ScrubReports): Steps {
  const { file } = log.carried
  if (file === undefined) return
  const path = file.logPath(log.segmentsDirectory)
  try {
    for (let position = 0; position < file.sizeBytes && !file.dropped;) {
      const { length } = await readBlock(log.disk, path, position, file.sizeBytes)
      position += length
      yield length
    }
  } catch (error) {
    if (file.dropped) return
    if (!isDamage(error)) throw error
    reports.damaged(error.message)
    log.carried.isDamaged = true
    await log.checkpoint()
    if (log.carried.isDamaged) throw log.wal.error ?? error
    reports.repaired(`the content of ${path} was written again from memory`)
  }
}

/** Verifies the files whose batches are also in memory. */
export async function* scrubTails(log: FileLog, reports: ScrubReports): Steps {
  yield* scrubWal(log, reports)
  yield* scrubCarried(log, reports)
}

async function* scrubSegment(log: FileLog, shard: FileShard, segment: Segment): Steps {
  const known = log.tables.damaged.get(segment)
  try {
    for (let offset = segment.baseOffset; !segment.dropped;) {
      offset = Math.max(offset, shard.start)
      if (offset >= segment.endOffset) break
      const memory = new ScratchMemory()
      const { batches, nextOffset } = await log.reader.read(segment, offset, { bytesMax: stepBytes }, memory.take)
      memory.release()
      yield batches.reduce((bytes, batch) => bytes + batch.length, 0)
      if (nextOffset <= offset) break
      offset = nextOffset
    }
    // The earlier error was transient, or it was in records that have been trimmed since.
    if (known !== undefined) log.tables.damaged.delete(segment)
  } catch (error) {
    if (!segment.dropped && !isDamage(error)) throw error
  }
}

export async function* scrub(log: FileLog, reports: ScrubReports): Steps {
  // A log that takes no writes cannot be repaired from memory, and a failed write may have left anything in its files.
  if (log.wal.error === undefined) {
    await scrubCatalog(log, reports)
    yield* scrubTails(log, reports)
  }
  let passedBytes = 0
  for (const shard of [...log.shardsByNumber.values()]) {
    if (shard.segments.length === 0) continue
    for (const segment of [...shard.segments]) {
      yield* scrubSegment(log, shard, segment)
      // Damage to the carried tails stops the next start, so they do not wait for the end of a long pass.
      passedBytes += Math.max(segment.sizeBytes, stepBytes)
      if (passedBytes < carriedEveryBytes || log.wal.error !== undefined) continue
      passedBytes = 0
      yield* scrubCarried(log, reports)
    }
  }
}
