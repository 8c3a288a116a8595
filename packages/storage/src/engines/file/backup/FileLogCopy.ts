/**
 * A copy of the log of one moment, while it goes on: the catalog of that moment, the segments that it names as long as they were then, and the
 * write-ahead log up to what had been written, with the large batches that it refers to.
 * Whoever opens it finds what a crash at that moment would have left.
 *
 * Segments that the log needs no more keep their files until `release`. Files of the write-ahead log are used again and again, so they are
 * copied at once, into the folder `copy`; for that long the log takes new files instead.
 *
 * The copy has no records of removed shards, unless the disk is full. A shard that is deleted but not yet removed is copied without its records.
 *
 * A damaged segment is copied as it is, with zeros for what cannot be read, and the copy says so. Its other records may be the last that exist.
 */
import { join } from "node:path"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { DiskError, type DiskFile, type DiskService, readFully, writeFully } from "../../../disk/Disk.js"
import { StorageError } from "../../../StorageError.js"
import { definiteError } from "../../../WriteOutcome.js"
import { type Catalog, type CatalogShard, encodeCatalogInSteps } from "../checkpoints/Catalog.js"
import { dropRemovedRecords, findShards, removalCountOf } from "../erasure.js"
import type { FileLog } from "../FileLog.js"
import type { FileShard } from "../FileShard.js"
import type { NeededFile } from "../wal/LargeBatches.js"
import { type ScrubReports, scrubTails } from "../recovery/Scrub.js"
import type { Segment } from "../segments/Segment.js"
import { SegmentCheck } from "./SegmentCheck.js"
import type { ShardsSnapshot, SnapshotSegment } from "../checkpoints/ShardsSnapshot.js"
import { corrupt, isNoSpace } from "../../../disk/StorageFailure.js"
import { withCatalog } from "../checkpoints/withCatalog.js"

export interface CopiedFile {
  readonly path: string
  readonly sizeBytes: number
  /** What the reads so far have found wrong. */
  readonly damage?: string | undefined
  read(position: number, bytesMax: number): Promise<Uint8Array>
}

export interface FileLogCopy {
  /** Fixes the content of the copy within the call, and resolves when its files can be read. It can be called once, before `release`. */
  capture(): Promise<Iterable<CopiedFile>>
  release(): Promise<void>
}

const chunkBytes = 1024 * 1024
const folder = "copy"

/** Bytes in memory as a file. */
const inMemory = (path: string, bytes: Uint8Array): CopiedFile => ({
  path,
  sizeBytes: bytes.length,
  read: (position, bytesMax) => Promise.resolve(bytes.subarray(position, position + bytesMax))
})

interface Inspection {
  /** Called if bytes are missing or unreadable, which are then copied as zeros. May throw instead. */
  unreadable(problem: string): string | undefined
  /** Called with all bytes that were read, in order. Both return the damage to report, if any. */
  passed?(bytes: Uint8Array): string | undefined
}

/** An index is built again from its segment. */
const ofIndex: Inspection = { unreadable: () => undefined }

const ofWal: Inspection = {
  unreadable: (problem) => {
    throw corrupt(problem)
  }
}

/** The engine is told of the damage too, so that it raises its alarm and repairs the segment. */
const ofSegment = ({ tables }: FileLog, segment: Segment, startOffset: number, sizeBytes = segment.sizeBytes): Inspection => {
  const check = new SegmentCheck(sizeBytes, startOffset)
  return {
    unreadable: (problem) => tables.noteDamage(segment, corrupt(problem)).message,
    passed: (bytes) => {
      check.push(bytes)
      return check.damagedAt === undefined ? undefined : tables.damage(segment, check.damagedAt).message
    }
  }
}

/** The files of one copy that are being read, which its release closes. */
interface OpenFiles {
  readonly disk: DiskService
  readonly files: Set<OnDisk>
}

/** The first bytes of a file on disk, which is open from the first read to the last. */
class OnDisk implements CopiedFile {
  damage: string | undefined
  private file: DiskFile | undefined

  constructor(
    private readonly open: OpenFiles,
    private readonly from: string,
    readonly path: string,
    readonly sizeBytes: number,
    private readonly inspection: Inspection,
    /** These bytes are taken from memory, because the file may get others in their place while it is copied. */
    private readonly overlays: NeededFile["unadopted"] = []
  ) {}

  async read(position: number, bytesMax: number): Promise<Uint8Array> {
    const target = Buffer.alloc(Math.min(bytesMax, this.sizeBytes - position))
    let problem: string | undefined
    try {
      this.file ??= this.open.disk.open(this.from, "read")
      this.open.files.add(this)
      const count = await readFully(this.open.disk, this.file, target, position)
      if (count < target.length) problem = `${this.from} is shorter than it was`
    } catch (error) {
      // A lack of descriptors says nothing about the file.
      if (!(error instanceof DiskError) || error.code === "ENOSPC") throw error
      problem = `${this.from} cannot be read: ${error.message}`
    }
    for (const { bytes, position: at } of this.overlays) {
      if (at >= position + target.length || at + bytes.length <= position) continue
      target.set(bytes.subarray(Math.max(0, position - at), position + target.length - at), Math.max(0, at - position))
    }
    this.damage ??= problem === undefined ? this.inspection.passed?.(target) : this.inspection.unreadable(problem)
    if (position + target.length >= this.sizeBytes) this.close()
    return target
  }

  close(): void {
    if (this.file !== undefined) this.open.disk.close(this.file)
    this.open.files.delete(this)
    this.file = undefined
  }
}

/** Removes what a process that ended in the middle left. */
export const removeLeftCopy = (disk: DiskService, directory: string): void => {
  try {
    for (const name of disk.list(join(directory, folder))) disk.unlink(join(directory, folder, name))
  } catch {
    // There was none, or it is in nobody's way.
  }
}

const copyFile = async (disk: DiskService, from: DiskFile, path: string, sizeBytes: number): Promise<void> => {
  const to = disk.open(path, "write")
  try {
    const chunk = Buffer.allocUnsafe(chunkBytes)
    for (let at = 0; at < sizeBytes; at += chunk.length) {
      const part = chunk.subarray(0, Math.min(chunk.length, sizeBytes - at))
      if ((await readFully(disk, from, part, at)) < part.length) throw corrupt(`${from.path} is shorter than it was`)
      await writeFully(disk, to, part, at)
    }
  } finally {
    disk.close(to)
  }
}

/** Copies what has been written to the write-ahead log at the time of the call. */
const copyWal = async (log: FileLog, walSequence: number, open: OpenFiles): Promise<ReadonlyArray<OnDisk>> => {
  const { disk, files, options } = log
  const directory = join(options.directory, folder)
  const copies: Array<OnDisk> = []
  files.isHeld = true
  try {
    for (const [index, { file, sizeBytes }] of files.written(walSequence).entries()) {
      const name = `${String(index + 1).padStart(8, "0")}.wal`
      await copyFile(disk, file, join(directory, name), sizeBytes)
      copies.push(new OnDisk(open, join(directory, name), `wal/${name}`, sizeBytes, ofWal))
    }
    return copies
  } finally {
    files.isHeld = false
    // Only a checkpoint may release the held files, because the catalog on disk may still need them.
    void log.checkpoint()
  }
}

/** The shards keep their offsets, so the frames and journal entries that follow still fit. */
function* withoutRecordsOf(emptied: ReadonlySet<number>, shards: Iterable<CatalogShard>): Generator<CatalogShard> {
  for (const shard of shards) {
    const startOffset = Math.max(shard.startOffset, shard.storedOffset)
    yield emptied.has(shard.number) ? { ...shard, startOffset, segments: [] } : shard
  }
}

/** The object of a segment's file takes about a kilobyte, so it is made only when the iteration reaches it. */
const captureFiles = async (
  log: FileLog,
  catalog: Catalog<ShardsSnapshot>,
  open: OpenFiles,
  deleted: ReadonlyArray<FileShard>
): Promise<Iterable<CopiedFile>> => {
  const source = (name: string, bytes: number, inspection: Inspection, overlays?: NeededFile["unadopted"]) =>
    new OnDisk(open, join(log.segmentsDirectory, name), `segments/${name}`, bytes, inspection, overlays)
  // The sizes of all other files are noted before the first `await`, at the moment of the catalog. The rest reads only these notes.
  const largeByName = new Map(Array.from(log.large.files(), (file) => [file.segment.name, file]))
  const emptied = new Set(deleted.filter((shard) => !log.large.hasFiles(shard)).map(({ number }) => number))
  const { file: tails } = log.carried
  const tailsCopies = tails === undefined ? [] : [source(`${tails.name}.log`, tails.sizeBytes, ofWal)]
  const walCopies = await copyWal(log, catalog.walSequence, open)

  const encoded = await encodeCatalogInSteps({ ...catalog, shards: withoutRecordsOf(emptied, catalog.shards) })
  const steps = new Steps("storage.file-log-copy")
  const segments: Array<SnapshotSegment> = []
  for (const noted of catalog.shards.segments()) {
    if (!emptied.has(noted.segment.shardNumber)) segments.push(noted)
    if (steps.isDue()) await steps.pause()
  }
  function* files(): Generator<CopiedFile> {
    const unlisted = new Map(largeByName)
    yield inMemory("catalog", encoded)
    yield* tailsCopies
    for (const { indexBytes, segment, sizeBytes, startOffset } of segments) {
      const { name } = segment
      const large = unlisted.get(name)
      unlisted.delete(name)
      const bytes = Math.max(sizeBytes, large?.sizeBytes ?? 0)
      yield source(`${name}.index`, indexBytes, ofIndex)
      yield source(`${name}.log`, bytes, ofSegment(log, segment, startOffset, sizeBytes), large?.unadopted)
    }
    for (const [name, { segment, sizeBytes, unadopted }] of unlisted)
      yield source(`${name}.log`, sizeBytes, ofSegment(log, segment, 0), unadopted)
    yield* walCopies
  }
  return { [Symbol.iterator]: files }
}

/** Moves the records of the deleted shards to their own segments, where the copy can leave them out. */
const separateDeleted = async (log: FileLog, deleted: ReadonlyArray<FileShard>): Promise<void> => {
  if (log.wal.error !== undefined || removalCountOf(log) + deleted.length === 0) return
  try {
    if (deleted.some(({ tail }) => tail.count > 0)) await log.checkpoint("segments")
    await dropRemovedRecords(log)
  } catch (error) {
    // A node with a full disk or a damaged journal needs its backup most.
    if (!isNoSpace(error) && !(error instanceof StorageError)) throw error
  }
}

export const prepareCopy = async (
  log: FileLog,
  reports: ScrubReports,
  isDeleted: (id: ShardId) => boolean = () => false
): Promise<FileLogCopy> => {
  const { disk, options } = log
  if (log.isCopied) throw definiteError({ reason: "locked", message: "another copy is being made" })
  const open: OpenFiles = { disk, files: new Set() }
  const releaseSegments = log.holdSegments()
  let captured: Promise<Iterable<CopiedFile>> | undefined
  let deleted: ReadonlyArray<FileShard> = []
  const release = async () => {
    captured ??= Promise.reject(definiteError({ reason: "closed", message: "the copy was cancelled" }))
    await captured.catch(() => undefined)
    for (const file of open.files) file.close()
    removeLeftCopy(disk, options.directory)
    await releaseSegments()
  }
  try {
    // A damaged write-ahead log or file of carried tails would keep the whole copy from opening. They can be repaired from memory now.
    if (log.wal.error === undefined) for await (const _ of scrubTails(log, reports));
    deleted = await findShards(log, ({ id }) => isDeleted(id))
    await separateDeleted(log, deleted)
    // Records that are in segments need not be copied from the write-ahead log.
    await log.checkpoint()
    disk.makeDirectory(join(options.directory, folder))
  } catch (error) {
    await release()
    throw error
  }
  // A name may have been used again since the preparation.
  const stillDeleted = () => deleted.filter(({ id }) => isDeleted(id))
  return {
    capture: () => (captured ??= withCatalog(log, (catalog) => captureFiles(log, catalog, open, stillDeleted()))),
    release
  }
}
