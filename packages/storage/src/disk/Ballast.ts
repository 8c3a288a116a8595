/**
 * A file without meaningful content that holds disk space for the writes which free space: the metadata of a deletion, its entry in a
 * journal, and the catalog that lets segments go. Those must succeed even if another program has filled the disk.
 *
 * The other program may take freed space at once. So the file is shortened only after a write has failed, by little more than that write
 * needs, and the write is repeated in the same turn of the event loop. The file grows back as soon as there is space.
 */
import { randomBytes } from "node:crypto"
import { dirname } from "node:path"
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { DiskError, type DiskFile, type DiskService, writeFully } from "./Disk.js"
import { makeDirectoryLater, openLater, renameLater, unlinkLater, withBackground } from "./backgroundCalls.js"

const growthStepBytes = 256 * 1024
/** A file system needs some blocks of its own beside those of a write. */
const marginBytes = 16 * 1024
/** The margin doubles with each attempt. */
const attemptsMax = 7

const isNoSpace = (error: unknown): boolean => error instanceof DiskError && error.code === "ENOSPC"

/** A call is first made off the main thread. Only the call that takes freed space has to be synchronous. */
const ifNoSpace = <A>(call: Promise<A>, repeat: () => A): Promise<A> =>
  call.catch((error) => (isNoSpace(error) ? repeat() : Promise.reject(error)))

export class Ballast {
  /** As of the last operation on the file. */
  sizeBytes = 0
  /** The size to which `restore` brings the file. */
  targetBytes = 0
  private restoring: Promise<void> | undefined
  private isClosed = false
  /** The smallest size that the file has had since the latest write to it began. */
  private shortestBytes = 0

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
    // `ENOSPC` also stands for a lack of file descriptors, which the ballast cannot remedy.
    const open: DiskService["open"] = (path, mode) =>
      this.isDiskFull ? this.drawing(0, () => disk.open(path, mode)) : disk.open(path, mode)
    const rename: DiskService["rename"] = (from, to) => this.drawing(0, () => disk.rename(from, to))
    return {
      makeDirectory: (path) => disk.makeDirectory(path),
      list: (directory) => disk.list(directory),
      open: withBackground(open, (path, mode) => ifNoSpace(openLater(disk, path, mode), () => open(path, mode))),
      close: (file) => disk.close(file),
      sizeBytes: (file) => disk.sizeBytes(file),
      writev,
      write: (file, buffer, position) => ifNoSpace(disk.write(file, buffer, position), () => writev(file, [buffer], position)),
      read: (file, target, position) => disk.read(file, target, position),
      sync: (file) => disk.sync(file),
      rename: withBackground(rename, (from, to) => ifNoSpace(renameLater(disk, from, to), () => rename(from, to))),
      unlink: withBackground(
        (path) => disk.unlink(path),
        (path) => unlinkLater(disk, path)
      ),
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
    await makeDirectoryLater(this.disk, dirname(this.path))
    while (this.canGrow) {
      const piece = noise.subarray(0, Math.min(noise.length, this.missingBytes))
      const file = await openLater(this.disk, this.path, "write")
      try {
        const position = this.disk.sizeBytes(file)
        this.shortestBytes = position
        await writeFully(this.disk, file, piece, position)
        // A write behind the new end of a shortened file leaves a hole, which holds no space.
        if (this.shortestBytes < position) this.disk.truncate?.(file, this.shortestBytes)
      } finally {
        this.sizeBytes = this.disk.sizeBytes(file)
        this.disk.close(file)
      }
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
    this.shortestBytes = Math.min(this.shortestBytes, this.sizeBytes)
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
