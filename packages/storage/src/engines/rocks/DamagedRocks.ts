/**
 * Gives up a damaged RocksDB database, so that the engine starts empty and its shards can be copied from other replicas.
 *
 * RocksDB does not verify its tables when it opens them. So a file in its directory records damage that was found, and the engine refuses
 * to start until that directory has been set aside.
 */
import { existsSync, readFileSync } from "node:fs"
import { mkdir, rename, rm } from "node:fs/promises"
import { dirname, join } from "node:path"
import { replaceWhole } from "../../disk/Disk.js"
import * as NodeDisk from "../../disk/NodeDisk.js"

const markPath = (directory: string): string => join(directory, "damaged.txt")

export const damagedRocksFolder = (directory: string): string => `${directory}-damaged`

export const markDamaged = async (directory: string, reason: string): Promise<void> => {
  await mkdir(directory, { recursive: true })
  await replaceWhole(NodeDisk.make, markPath(directory), `${reason}\n`)
}

/** The damage with which the database was marked, if any. */
export const markedDamage = (directory: string): string | undefined =>
  existsSync(markPath(directory))
    ? `${readFileSync(markPath(directory), "utf8").trim()}. To use the database anyway, delete ${markPath(directory)}`
    : undefined

/** The engine must be closed. The database replaces the one that was set aside before. After a crash, another call finishes the move. */
export const setAsideRocks = async (directory: string, witnessPath: string, reason: string): Promise<void> => {
  if (markedDamage(directory) === undefined) await markDamaged(directory, reason)
  await rm(witnessPath, { force: true })
  if (existsSync(dirname(witnessPath))) await NodeDisk.make.syncDirectory(dirname(witnessPath))
  await rm(damagedRocksFolder(directory), { recursive: true, force: true })
  await rename(directory, damagedRocksFolder(directory))
  await NodeDisk.make.syncDirectory(dirname(directory))
}
