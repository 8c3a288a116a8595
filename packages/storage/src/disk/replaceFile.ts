/**
 * Renames a file over another one. Windows refuses that while the target is open, so the rename waits for the reads of `readWhole`.
 */
import { dirname } from "node:path"
import { renameLater } from "./backgroundCalls.js"

interface RenamingDisk {
  rename(from: string, to: string): void
  syncDirectory(path: string): Promise<void>
}

interface Read {
  readonly path: string
  readonly waiting: Array<() => void>
}

const readsByDisk = new WeakMap<RenamingDisk, Set<Read>>()

/** Returns the function that ends the read. */
export const beginRead = (disk: RenamingDisk, path: string): (() => void) => {
  const read: Read = { path, waiting: [] }
  const reads = readsByDisk.get(disk) ?? new Set()
  readsByDisk.set(disk, reads.add(read))
  return () => {
    reads.delete(read)
    for (const resume of read.waiting) resume()
  }
}

/** Resolves once the new name is durable. */
export const replaceFile = async (disk: RenamingDisk, from: string, to: string): Promise<void> => {
  // The loop also visits the reads that begin while it waits.
  for (const { path, waiting } of readsByDisk.get(disk) ?? []) {
    if (path === to) await new Promise<void>((resolve) => waiting.push(resolve))
  }
  await renameLater(disk, from, to)
  await disk.syncDirectory(dirname(to))
}
