/**
 * Moves the files of a damaged `SqliteRaftStore` into a folder, so that the next start creates an empty store. The folder keeps only the
 * files of the latest incident.
 */
import { basename, dirname, join } from "node:path"
import { type DiskService, replaceWhole } from "@effectmq/storage/disk/Disk"
import { exists, sqliteSuffixes, witnessPath } from "./StoreFiles.js"

export interface DamagedStore {
  readonly filename: string
  readonly outerWitnessPath: string
  readonly folder: string
  /** Why the store cannot be opened. */
  readonly reason: string
}

/** The store must be closed. The witnesses go last, so after a crash the store is still refused, and another call finishes the move. */
export const setAside = async (
  disk: DiskService,
  { filename, folder, outerWitnessPath, reason }: DamagedStore
): Promise<void> => {
  disk.makeDirectory(folder)
  if (exists(disk, filename)) for (const name of disk.list(folder)) disk.unlink(join(folder, name))
  await replaceWhole(disk, join(folder, "reason.txt"), `${reason}\n`)
  for (const path of [filename, ...sqliteSuffixes.map((suffix) => filename + suffix), witnessPath(filename), outerWitnessPath]) {
    if (!exists(disk, path)) continue
    disk.rename(path, join(folder, basename(path)))
    await disk.syncDirectory(folder)
    await disk.syncDirectory(dirname(path))
  }
}
