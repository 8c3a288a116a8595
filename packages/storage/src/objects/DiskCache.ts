/**
 * Blocks that were read from the object store, kept on the local disk: a file each, up to a bound. What is lost or torn is read again;
 * objects never change, so what is whole is right.
 */
import { createHash } from "node:crypto"
import { join } from "node:path"
import { LeastRecent } from "@effectmq/runtime/caches/LeastRecent"
import { DiskError, type DiskService, readWhole, writeFully } from "../disk/Disk.js"
import { openLater, unlinkLater } from "../disk/backgroundCalls.js"

export interface DiskCacheOptions {
  readonly directory: string
  readonly bytesMax: number
}

const nameOf = (block: string): string => createHash("sha256").update(block).digest("hex").slice(0, 40)

/** What the disk refuses costs time, and nothing else. */
const orNothing = (error: unknown): undefined => {
  if (error instanceof DiskError) return undefined
  throw error
}

export class DiskCache {
  private readonly files: LeastRecent<true>

  constructor(
    private readonly disk: DiskService,
    private readonly options: () => DiskCacheOptions
  ) {
    const { directory } = options()
    this.files = new LeastRecent(
      () => options().bytesMax,
      (name) => void unlinkLater(disk, this.pathOf(name)).catch(orNothing)
    )
    try {
      disk.makeDirectory(directory)
      for (const name of disk.list(directory)) {
        if (!/^[0-9a-f]{40}$/.test(name)) continue
        const file = disk.open(join(directory, name), "read")
        this.files.set(name, true, disk.sizeBytes(file))
        disk.close(file)
      }
    } catch (error) {
      orNothing(error)
    }
  }

  has(block: string): boolean {
    return this.files.has(nameOf(block))
  }

  private pathOf(name: string): string {
    return join(this.options().directory, name)
  }

  private remove(name: string): void {
    try {
      this.disk.unlink(this.pathOf(name))
    } catch (error) {
      orNothing(error)
    }
  }

  async get(block: string): Promise<Buffer | undefined> {
    const name = nameOf(block)
    return this.files.get(name) === undefined ? undefined : readWhole(this.disk, this.pathOf(name)).catch(orNothing)
  }

  async put(block: string, bytes: Buffer): Promise<void> {
    const name = nameOf(block)
    if (this.files.has(name) || bytes.length > this.options().bytesMax) return
    try {
      const file = await openLater(this.disk, this.pathOf(name), "write")
      try {
        await writeFully(this.disk, file, bytes, 0)
      } finally {
        this.disk.close(file)
      }
      this.files.set(name, true, bytes.length)
    } catch (error) {
      orNothing(error)
      this.remove(name)
    }
  }

  clear(): void {
    for (const name of this.files.names()) {
      this.files.delete(name)
      this.remove(name)
    }
  }

  delete(block: string): void {
    const name = nameOf(block)
    this.files.delete(name)
    this.remove(name)
  }
}
