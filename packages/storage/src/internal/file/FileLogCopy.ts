/**
 * A copy of the log of one moment, while it goes on: the catalog of that moment, the segments that it names as long as they were then, and the
 * write-ahead log up to what had been written, with the large batches that it refers to.
 * Whoever opens it finds what a crash at that moment would have left.
 *
 * Segments that the log needs no more keep their files until `release`. Files of the write-ahead log are used again and again, so they are
 * copied at once, into the folder `copy`; for that long the log takes new files instead.
 */
import { join } from "node:path"
import { type DiskFile, type DiskService, readFully, writeFully } from "../../Disk.js"
import { StorageError } from "../../StorageError.js"
import { encodeCatalog } from "./Catalog.js"
import type { FileLog } from "./FileLog.js"
import { corrupt } from "./StorageFailure.js"

export interface CopiedFile {
  readonly path: string
  readonly sizeBytes: number
  read(position: number, bytesMax: number): Promise<Uint8Array>
}

export interface FileLogCopy {
  readonly files: ReadonlyArray<CopiedFile>
  release(): void
}

const chunkBytes = 1024 * 1024
const folder = "copy"

/** Bytes in memory as a file. */
const inMemory = (path: string, bytes: Uint8Array): CopiedFile => ({
  path,
  sizeBytes: bytes.length,
  read: (position, bytesMax) => Promise.resolve(bytes.subarray(position, position + bytesMax))
})

/** The first bytes of a file on disk, which is open from the first read to the last. */
class OnDisk implements CopiedFile {
  private file: DiskFile | undefined

  constructor(
    private readonly disk: DiskService,
    private readonly from: string,
    readonly path: string,
    readonly sizeBytes: number,
    /** What is missing can be made anew from another file. */
    private readonly mayBeShort: boolean
  ) {}

  async read(position: number, bytesMax: number): Promise<Uint8Array> {
    const target = Buffer.alloc(Math.min(bytesMax, this.sizeBytes - position))
    try {
      this.file ??= this.disk.open(this.from, "read")
      const count = await readFully(this.disk, this.file, target, position)
      if (count < target.length && !this.mayBeShort) throw corrupt(`${this.from} is shorter than it was`)
    } catch (error) {
      if (!this.mayBeShort) throw error
    }
    if (position + target.length >= this.sizeBytes) this.close()
    return target
  }

  close(): void {
    if (this.file !== undefined) this.disk.close(this.file)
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

export const copyLog = async (log: FileLog): Promise<FileLogCopy> => {
  const { disk, files, options } = log
  if (log.isCopied) throw new StorageError({ reason: "locked", message: "another copy is being made" })
  const directory = join(options.directory, folder)
  const onDisk: Array<OnDisk> = []
  const letGo = log.holdSegments()
  const release = () => {
    for (const file of onDisk) file.close()
    removeLeftCopy(disk, options.directory)
    letGo()
  }
  try {
    // What is in segments need not come from the write-ahead log.
    await log.checkpoint()
    disk.makeDirectory(directory)
    files.isHeld = true
    // From here on nothing happens in between until all is noted.
    const catalog = log.catalog()
    const copied = [inMemory("catalog", encodeCatalog(catalog))]
    const logBytesByName = new Map<string, number>()
    const source = (name: string, bytes: number, mayBeShort: boolean) =>
      onDisk.push(new OnDisk(disk, join(log.segmentsDirectory, name), `segments/${name}`, bytes, mayBeShort))
    for (const { segment, sizeBytes } of log.large.files()) logBytesByName.set(segment.name, sizeBytes)
    for (const { segments } of catalog.shards) {
      for (const { indexBytes, name, sizeBytes } of segments) {
        logBytesByName.set(name, Math.max(sizeBytes, logBytesByName.get(name) ?? 0))
        source(`${name}.index`, indexBytes, true)
      }
    }
    for (const [name, bytes] of logBytesByName) source(`${name}.log`, bytes, false)
    const parts = files.written(catalog.walSequence)
    for (const [index, { file, sizeBytes }] of parts.entries()) {
      const name = `${String(index + 1).padStart(8, "0")}.wal`
      await copyFile(disk, file, join(directory, name), sizeBytes)
      onDisk.push(new OnDisk(disk, join(directory, name), `wal/${name}`, sizeBytes, false))
    }
    return { files: [...copied, ...onDisk], release }
  } catch (error) {
    release()
    throw error
  } finally {
    files.isHeld = false
    log.wal.release(log.walSequence)
  }
}
