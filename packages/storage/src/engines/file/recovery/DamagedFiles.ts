/**
 * Moves the files of a file engine that cannot start into its folder `damaged`, so that it starts empty and can be rebuilt from other
 * replicas. The operator removes that folder once the node has its data back. The node itself does so only to make room for a later incident.
 *
 * The requests with which an operator lets the node delete data after damage are here too.
 */
import { basename, dirname, join } from "node:path"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { DiskError, type DiskService, writeFully } from "../../../disk/Disk.js"
import { corrupt } from "../../../disk/StorageFailure.js"
import type { ShardEngineService } from "../../../ShardEngine.js"
import type { StorageError } from "../../../StorageError.js"

const folders = ["wal", "segments"]
/** Written last, so its presence means that the move is complete. */
const reasonName = "reason.txt"

const sweepRequestName = "delete-tier-orphans"

const noneIfAbsent = (error: unknown): ReadonlyArray<string> => {
  if (error instanceof DiskError && error.code === "ENOENT") return []
  throw error
}

const namesIn = (disk: DiskService, directory: string): ReadonlyArray<string> => {
  try {
    return disk.list(directory)
  } catch (error) {
    return noneIfAbsent(error)
  }
}

export const damagedFolder = (directory: string): string => join(directory, "damaged")

export const hasDamagedFiles = (disk: DiskService, directory: string): boolean =>
  namesIn(disk, damagedFolder(directory)).includes(reasonName)

/** An operator makes a request by creating a file. The file is removed, so that it counts once and does not reach a later copy of the directory. */
const takeRequest = (disk: DiskService, directory: string, name: string, mustWait = () => false): boolean => {
  try {
    if (!namesIn(disk, directory).includes(name) || mustWait()) return false
    disk.unlink(join(directory, name))
    return true
  } catch (error) {
    if (error instanceof DiskError) return false
    throw error
  }
}

/**
 * Whether the operator has asked for the tier's orphans to be deleted. The request waits while there are damaged files, because those may be
 * put back and would need their objects.
 */
export const takeSweepRequest = (disk: DiskService, directory: string): boolean =>
  takeRequest(disk, directory, sweepRequestName, () => hasDamagedFiles(disk, directory))

/** See the member of `ShardEngineService`. */
export const takeDiscardRequest = (disk: DiskService, directory: string, name: string): boolean =>
  takeRequest(disk, directory, name)

export interface DamagedState {
  readonly groupId: number | undefined
  readonly part: "journal" | "topics" | "histories"
  /** Its name in a message. */
  readonly subject: string
}

/**
 * Returns the error with which damaged state stays closed, or undefined if the operator has given it up. The caller must then remove it.
 * The request names the state, so that it cannot reach other damaged state which a replica could still repair.
 */
export const refusalToDiscard = (
  engine: Pick<ShardEngineService, "takeDiscardRequest">,
  { groupId, part, subject }: DamagedState,
  damage: StorageError
): StorageError | undefined => {
  const name = groupId === undefined ? `discard-${part}` : `discard-${part}-${groupId}`
  if (engine.takeDiscardRequest?.(name) === true) return undefined
  return corrupt(
    `${subject} is damaged and stays closed: ${damage.message}. If no replica or backup has a sound copy, ` +
      `you can give it up by creating the file shards/${name} in this node's data directory`
  )
}

/** For a folder that may have very many files. */
const namesLater = (disk: DiskService, directory: string): Promise<ReadonlyArray<string>> =>
  disk.listLater?.(directory).catch(noneIfAbsent) ?? Promise.resolve(namesIn(disk, directory))

/** Deletes the files of an earlier incident. After a crash in the middle they still count as present, and another call finishes the work. */
export const discardDamagedFiles = async (disk: DiskService, directory: string): Promise<void> => {
  const target = damagedFolder(directory)
  const steps = new Steps("storage.damaged-files")
  for (const folder of folders.map((name) => join(target, name))) {
    const names = await namesLater(disk, folder)
    for (const name of names) {
      disk.unlink(join(folder, name))
      if (steps.isDue()) await steps.pause()
    }
    if (names.length > 0) await disk.syncDirectory(folder)
  }
  for (const name of ["catalog", reasonName]) if (namesIn(disk, target).includes(name)) disk.unlink(join(target, name))
  await disk.syncDirectory(target)
}

/** Whether `setAside` has files to move, for which those of an earlier incident would have to be discarded. */
export const isSecondIncident = (disk: DiskService, directory: string): boolean =>
  hasDamagedFiles(disk, directory) && hasEngineFiles(disk, directory)

/** The many segments are listed only if there is no other file. */
const hasEngineFiles = (disk: DiskService, directory: string): boolean =>
  namesIn(disk, directory).includes("catalog") || folders.some((folder) => namesIn(disk, join(directory, folder)).length > 0)

export interface DamagedEngine {
  readonly directory: string
  readonly witnessPath: string
  /** Why the engine cannot start. */
  readonly reason: string
}

/**
 * The engine must be closed. After a crash in the middle, the engine still refuses to start, and another call finishes the move.
 * Rejects with `DiskError`, or with `StorageError` if the files of an earlier incident are in the way.
 */
export const setAside = async (disk: DiskService, { directory, reason, witnessPath }: DamagedEngine): Promise<void> => {
  const target = damagedFolder(directory)
  if (hasEngineFiles(disk, directory)) {
    if (hasDamagedFiles(disk, directory))
      throw corrupt(
        `${reason}. To rebuild this node from other replicas, first delete ${target}, which holds earlier damaged files`
      )
    for (const folder of ["", ...folders]) disk.makeDirectory(join(target, folder))
    if (namesIn(disk, directory).includes("catalog")) disk.rename(join(directory, "catalog"), join(target, "catalog"))
    const steps = new Steps("storage.damaged-files")
    for (const folder of folders) {
      for (const name of await namesLater(disk, join(directory, folder))) {
        disk.rename(join(directory, folder, name), join(target, folder, name))
        if (steps.isDue()) await steps.pause()
      }
    }
    for (const base of [target, directory]) for (const folder of [...folders, ""]) await disk.syncDirectory(join(base, folder))
    const file = disk.open(join(target, reasonName), "write")
    try {
      await writeFully(disk, file, Buffer.from(`${reason}\n`), 0)
      await disk.sync(file)
    } finally {
      disk.close(file)
    }
    await disk.syncDirectory(target)
  }
  if (!namesIn(disk, dirname(witnessPath)).includes(basename(witnessPath))) return
  disk.unlink(witnessPath)
  await disk.syncDirectory(dirname(witnessPath))
}
