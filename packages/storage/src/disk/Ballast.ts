/**
 * A file without meaningful content that holds disk space for the writes which free space: the metadata of a deletion, its entry in a
 * journal, and the catalog that lets segments go. Those must succeed even if another program has filled the disk.
 *
 * The other program may take freed space at once. So the file is shortened only after a write has failed, by little more than that write
 * needs, and the write is repeated in the same turn of the event loop. The file grows back as soon as there is space.
 */
import { randomBytes } from "node:crypto"
import { dirname } from "node:path"
import { untilNextTurnOf } from "@effectmq/schemas/Ticks"
import { DiskError, type DiskFile, type DiskService, writevFully } from "./Disk.js"

const growthStepBytes = 256 * 1024
/** A file system needs some blocks of its own beside those of a write. */
const marginBytes = 16 * 1024
/** The margin doubles with each attempt. */
const attemptsMax = 7

const isNoSpace = (error: unknown): boolean => error instanceof DiskError && error.code === "ENOSPC"

export class Ballast {
  /** As of the last operation on the file. */
  sizeBytes = 0
  /** The size to which `restore` brings the file. */
  targetBytes = 0
  private restoring: Promise<void> | undefined
  private isClosed = false

  constructor(
    private readonly disk: DiskService,
    private readonly path: string
  ) {
    this.measure()
  }

  get missingBytes(): number {
    return Math.max(0, this.targetBytes - this.sizeBytes)
  }

  /** An operator may have deleted the file. */
  measure(): void {
    try {
      this.withFile("read", () => {})
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      if (error.code === "ENOENT") this.sizeBytes = 0
    }
  }

  /** Frees space for a write of `bytes` that has failed `failures` times. Returns whether the write is worth repeating. */
  release(bytes: number, failures: number): boolean {
    if (failures > attemptsMax || this.sizeBytes === 0) return false
    return this.shrinkBy(bytes + marginBytes * 2 ** (failures - 1))
  }

  /** The same disk, on which a write that finds no space takes it from the ballast. */
  readonly drawingDisk = (): DiskService => {
    const { disk } = this
    const writev: DiskService["writev"] = (file, buffers, position) => {
      const bytes = buffers.reduce((sum, { length }) => sum + length, 0)
      return this.drawing(bytes, () => disk.writev(file, buffers, position))
    }
    return {
      makeDirectory: (path) => disk.makeDirectory(path),
      list: (directory) => disk.list(directory),
      // `ENOSPC` also stands for a lack of file descriptors, which the ballast cannot remedy.
      open: (path, mode) => (this.isDiskFull ? this.drawing(0, () => disk.open(path, mode)) : disk.open(path, mode)),
      close: (file) => disk.close(file),
      sizeBytes: (file) => disk.sizeBytes(file),
      writev,
      write: async (file, buffer, position) => writev(file, [buffer], position),
      read: (file, target, position) => disk.read(file, target, position),
      sync: (file) => disk.sync(file),
      rename: (from, to) => this.drawing(0, () => disk.rename(from, to)),
      unlink: (path) => disk.unlink(path),
      syncDirectory: (path) => disk.syncDirectory(path),
      lock: (directory) => disk.lock(directory)
    }
  }

  /** Brings the file to its target size, as far as there is space. Never rejects for an error of the disk: the next call tries again. */
  restore(): Promise<void> {
    if (this.sizeBytes > this.targetBytes) this.shrinkBy(this.sizeBytes - this.targetBytes)
    if (this.restoring !== undefined || !this.canGrow) return this.restoring ?? Promise.resolve()
    this.restoring = this.grow()
      .catch((error) => (error instanceof DiskError ? undefined : Promise.reject(error)))
      .finally(() => (this.restoring = undefined))
    return this.restoring
  }

  async close(): Promise<void> {
    this.isClosed = true
    await this.restoring
  }

  private get isDiskFull(): boolean {
    return (this.disk.space?.(dirname(this.path))?.freeBytes ?? 0) < 2 * growthStepBytes
  }

  private get canGrow(): boolean {
    return this.missingBytes > 0 && !this.isClosed && !this.isDiskFull
  }

  private async grow(): Promise<void> {
    // A file system that compresses would store zeros in no space.
    const noise = randomBytes(growthStepBytes)
    this.disk.makeDirectory(dirname(this.path))
    while (this.canGrow) {
      const piece = noise.subarray(0, Math.min(noise.length, this.missingBytes))
      this.withFile("write", (file) => writevFully(this.disk, file, [piece], this.disk.sizeBytes(file)))
      await untilNextTurnOf("storage.ballast")
    }
  }

  private drawing<A>(bytes: number, write: () => A): A {
    for (let failures = 1; ; failures++) {
      try {
        return write()
      } catch (error) {
        if (!isNoSpace(error) || !this.release(bytes, failures)) throw error
      }
    }
  }

  private shrinkBy(bytes: number): boolean {
    const before = this.sizeBytes
    try {
      this.withFile("write", (file) => this.disk.truncate?.(file, Math.max(0, this.disk.sizeBytes(file) - bytes)))
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
    }
    return this.sizeBytes < before
  }

  /** The file is not kept open, so that deleting it frees its space. */
  private withFile(mode: "read" | "write", use: (file: DiskFile) => void): void {
    const file = this.disk.open(this.path, mode)
    try {
      use(file)
    } finally {
      this.sizeBytes = this.disk.sizeBytes(file)
      this.disk.close(file)
    }
  }
}
