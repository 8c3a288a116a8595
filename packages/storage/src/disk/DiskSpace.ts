/**
 * The free space of a directory's file system, and the space that the directory itself takes.
 */
import { lstat, opendir, statfs } from "node:fs/promises"
import { join } from "node:path"
import * as Effect from "effect/Effect"

export interface DiskSpace {
  /** What this process may still take. */
  readonly freeBytes: number
  readonly totalBytes: number
  /** By all programs. Blocks that are reserved for root count as neither used nor free. */
  readonly usedBytes?: number
  /** The file system is tmpfs or ramfs, so a reboot empties it. */
  readonly isInMemory?: boolean
}

/** TMPFS_MAGIC and RAMFS_MAGIC of Linux. */
const memoryFileSystems = [0x01021994, 0x858458f6]

/** undefined where the system does not say. */
export const diskSpace = (directory: string): Effect.Effect<DiskSpace | undefined> =>
  Effect.promise(() =>
    statfs(directory).then(
      ({ bavail, bfree, blocks, bsize, type }) => ({
        freeBytes: bavail * bsize,
        totalBytes: blocks * bsize,
        usedBytes: (blocks - bfree) * bsize,
        isInMemory: memoryFileSystems.includes(type)
      }),
      () => undefined
    )
  )

const statBlockBytes = 512

/**
 * The space allocated to the files below a directory, as `du` counts it; undefined if the directory cannot be read.
 * It makes one call at a time, so that it leaves the thread pool to the logs. `onEntry` is called for each file and folder.
 */
export const directoryBytes = (directory: string, onEntry?: () => void): Effect.Effect<number | undefined> =>
  Effect.promise(async (signal) => {
    const linkedInodes = new Set<bigint>()
    const sizeOf = async (folder: string): Promise<number> => {
      let bytes = 0
      // `readdir` would convert the names of all segments in one turn of the event loop.
      for await (const { name } of await opendir(folder)) {
        if (signal.aborted) break
        onEntry?.()
        const path = join(folder, name)
        // Retention can delete a file or a folder during the walk.
        const stats = await lstat(path, { bigint: true }).catch(() => undefined)
        if (stats === undefined || linkedInodes.has(stats.ino)) continue
        if (stats.isDirectory()) bytes += await sizeOf(path).catch(() => 0)
        else if (stats.nlink > 1) linkedInodes.add(stats.ino)
        bytes += Number(stats.blocks) * statBlockBytes
      }
      return bytes
    }
    return sizeOf(directory).catch(() => undefined)
  })
