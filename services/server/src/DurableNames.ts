/**
 * Makes the names of the files that a backup, a restore or an export has written durable. The files themselves must be synced already.
 */
import { dirname, join } from "node:path"
import type { DiskError } from "@effectmq/storage/disk/Disk"
import * as NodeDisk from "@effectmq/storage/NodeDisk"
import * as Effect from "effect/Effect"

/** Network shares often cannot sync a directory, and a user may have the right to write a directory without the right to open it. */
const unsupportedCodes: ReadonlySet<string | undefined> = new Set(["EINVAL", "ENOTSUP", "ENOSYS", "EACCES"])

export const syncFolder = (folder: string): Effect.Effect<void, DiskError> =>
  Effect.catchIf(
    Effect.tryPromise({ try: () => NodeDisk.make.syncDirectory(folder), catch: (error) => error as DiskError }),
    ({ cause }) => unsupportedCodes.has((cause as NodeJS.ErrnoException | undefined)?.code),
    () => Effect.void
  )

/** Syncs `root` and every folder between it and the files, whose paths are relative to it. */
export const syncFoldersOf = (root: string, paths: ReadonlyArray<string>): Effect.Effect<void, DiskError> => {
  const folders = new Set(["."])
  for (const path of paths) for (let folder = dirname(path); !folders.has(folder); folder = dirname(folder)) folders.add(folder)
  return Effect.forEach(folders, (folder) => syncFolder(join(root, folder)), { discard: true })
}

/** On Windows, the rename waits briefly for a program that has one of the files open. */
export const renameDurably = (from: string, to: string): Effect.Effect<void, DiskError> =>
  Effect.zipRight(
    Effect.try({ try: () => NodeDisk.make.rename(from, to), catch: (error) => error as DiskError }),
    syncFolder(dirname(to))
  )
