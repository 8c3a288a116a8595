/**
 * The ids with which the processes of one data directory have marked their objects in the tier. Another cluster may use the same bucket, prefix
 * and node id, so an object without such a mark is never taken for an orphan.
 *
 * A copy of a data directory refers to the objects of its original, which may still be in use. So a copy has the file `keep-tier-objects`, and
 * deletes only the objects that it has written itself until the operator removes that file.
 *
 * The file of ids has one id on each line, and each start adds a new id. Its last line is the inode number of its folder, by which a copy is
 * recognised. An id that is lost only keeps its objects from being removed.
 */
import { dirname, join } from "node:path"
import { type DiskService, readWhole, replaceWhole } from "../disk/Disk.js"
import type { TierWriters } from "../ports/TierWriters.js"

export const copyMarkerName = "keep-tier-objects"

const writersMax = 1000
const inodePrefix = "inode "

const isWriterId = (text: string): boolean => /^[0-9a-f]{16}$/.test(text)

/** The id that ends the name or key of an object, if the object has a mark. */
export const writerOf = (object: string): string => object.slice(object.lastIndexOf("-") + 1)

/** `directory` is that of the file engine. */
export const markAsCopy = (disk: DiskService, directory: string): Promise<void> =>
  replaceWhole(disk, join(directory, copyMarkerName), "Delete this file once the original of this data directory is retired.\n")

const isMarkedAsCopy = (disk: DiskService, directory: string): boolean => {
  try {
    return disk.list(directory).includes(copyMarkerName)
  } catch {
    // The next pass asks again.
    return true
  }
}

const inodeLineOf = (disk: DiskService, folder: string): string | undefined => {
  try {
    disk.makeDirectory(folder)
    return disk.inodeOf && `${inodePrefix}${disk.inodeOf(folder)}`
  } catch {
    return undefined
  }
}

/**
 * `current` is 16 random hexadecimal digits, and `directory` is that of the file engine.
 * Does not reject: a full disk must not stop a start.
 */
export const addTierWriter = async (
  disk: DiskService,
  path: string,
  current: string,
  directory = dirname(path)
): Promise<TierWriters> => {
  const lines = (await readWhole(disk, path).catch(() => undefined))?.toString().split("\n") ?? []
  const storedInode = lines.find((line) => line.startsWith(inodePrefix))
  const inode = inodeLineOf(disk, dirname(path)) ?? storedInode
  const isNewCopy = storedInode !== undefined && storedInode !== inode
  if (isNewCopy) {
    try {
      await markAsCopy(disk, directory)
    } catch {
      // The old inode number stays in the file, so the next start tries again.
      return { current, all: new Set([current]), keepsInherited: () => true }
    }
  }
  const all = [...(isNewCopy ? [] : lines.filter(isWriterId)), current].slice(-writersMax)
  await replaceWhole(disk, path, `${[...all, inode ?? ""].join("\n")}\n`).catch(() => undefined)
  return {
    current,
    all: new Set(all),
    keepsInherited: () => isMarkedAsCopy(disk, directory),
    markAsCopy: () => markAsCopy(disk, directory)
  }
}
