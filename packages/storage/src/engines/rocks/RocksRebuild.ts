/**
 * Removes replaced and deleted values from RocksDB's files. The package cannot ask for a compaction, so the next start dumps the database
 * and loads the dump into a new one.
 *
 * | file in the directory | a start |
 * | --- | --- |
 * | `rebuild` | writes `dump.new`, then renames this file |
 * | `rebuild-dumped` | removes the database, renames `dump.new` to `dump`, then removes this file |
 */
import { existsSync } from "node:fs"
import { mkdir, open, readdir, rename, rm } from "node:fs/promises"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as NodeDisk from "../../disk/NodeDisk.js"
import { openRocks, type RocksDatabaseOptions } from "./RocksDatabase.js"
import { dump } from "./RocksDump.js"

const [wanted, dumped, draft] = ["rebuild", "rebuild-dumped", "dump.new"]

const syncDirectory = (path: string) => NodeDisk.make.syncDirectory(path)

const writeSynced = async (path: string, bytes: Uint8Array): Promise<void> => {
  const file = await open(path, "w")
  try {
    await file.writeFile(bytes)
    await file.sync()
  } finally {
    await file.close()
  }
}

export const isRebuilding = (directory: string): boolean => existsSync(join(directory, dumped))

export const requestRebuild = async (directory: string): Promise<void> => {
  await writeSynced(join(directory, wanted), new Uint8Array(0))
  await syncDirectory(directory)
}

const writeDump = async (options: RocksDatabaseOptions, to: string): Promise<void> => {
  const { database, writer } = await openRocks(options)
  try {
    await rm(to, { recursive: true, force: true })
    await mkdir(to)
    let count = 0
    await Stream.unwrap(dump(database)).pipe(
      Stream.mapEffect((file) => file.read(0, file.sizeBytes)),
      Stream.runForEach((bytes) => Effect.promise(() => writeSynced(join(to, String(++count)), bytes))),
      Effect.runPromise
    )
    await syncDirectory(to)
  } finally {
    await writer.close()
    await database.close()
  }
}

/** Before the database is opened. Answers why it stays as it is, such as a full disk; the next start tries again. */
export const rebuildIfWanted = async (options: RocksDatabaseOptions): Promise<string | undefined> => {
  const { directory } = options
  const at = (name: string) => join(directory, name)
  if (existsSync(at(wanted))) {
    try {
      await writeDump(options, at(draft))
    } catch (error) {
      await rm(at(draft), { recursive: true, force: true })
      return (error as Error).message
    }
    await syncDirectory(directory)
    await rename(at(wanted), at(dumped))
  }
  if (!isRebuilding(directory)) return undefined
  await syncDirectory(directory)
  if (existsSync(at(draft))) {
    for (const name of await readdir(directory)) if (name !== dumped && name !== draft) await rm(at(name), { recursive: true })
    await syncDirectory(directory)
    await rename(at(draft), at("dump"))
    await syncDirectory(directory)
  }
  await rm(at(dumped))
  await syncDirectory(directory)
  return undefined
}
