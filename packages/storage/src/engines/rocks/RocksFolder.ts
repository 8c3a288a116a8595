/**
 * Replaces the database of a directory with its copy, so that a crash at any step leaves one of the two whole.
 *
 * | entry in the directory | meaning |
 * | --- | --- |
 * | `rebuild` | The database has records that must leave its files. |
 * | `copy/` | The copy is being written. A start deletes it. |
 * | `replaced/` | The former files. Once `CURRENT` is among them, the copy is the database, and a start finishes the exchange. |
 * | `incoming/` | The copy, while its files move up into the directory. |
 * | `rebuild-dumped` | Version 0.10.0 stopped while it replaced the database with the dump in `dump.new`. |
 */
import { existsSync } from "node:fs"
import { mkdir, readdir, rename, rm } from "node:fs/promises"
import { join } from "node:path"
import * as NodeDisk from "../../disk/NodeDisk.js"

const [copy, replaced, incoming, dumped, draft] = ["copy", "replaced", "incoming", "rebuild-dumped", "dump.new"]
/** RocksDB finds its manifest through this file. */
const current = "CURRENT"
const databaseFile = /^(\d+\.\w+|CURRENT|IDENTITY|LOCK|LOG.*|MANIFEST-.*|OPTIONS-.*)$/

export const copyFolderOf = (directory: string): string => join(directory, copy)

export const rebuildMarkOf = (directory: string): string => join(directory, "rebuild")

export const isExchanging = (directory: string): boolean =>
  [replaced, incoming, dumped].some((name) => existsSync(join(directory, name)))

const move = async (names: ReadonlyArray<string>, from: string, to: string): Promise<void> => {
  for (const name of names) await rename(join(from, name), join(to, name))
  for (const folder of [to, from]) await NodeDisk.make.syncDirectory(folder)
}

const finishDump = async (directory: string): Promise<void> => {
  const at = (name: string) => join(directory, name)
  if (existsSync(at(draft))) {
    for (const name of await readdir(directory)) if (name !== dumped && name !== draft) await rm(at(name), { recursive: true })
    await NodeDisk.make.syncDirectory(directory)
    await rename(at(draft), at("dump"))
    await NodeDisk.make.syncDirectory(directory)
  }
  await rm(at(dumped))
  await NodeDisk.make.syncDirectory(directory)
}

/** Finishes an exchange that has begun, if there is one. The database must be closed. */
export const finishExchange = async (directory: string): Promise<void> => {
  const at = (...names: ReadonlyArray<string>) => join(directory, ...names)
  if (existsSync(at(dumped))) await finishDump(directory)
  if (existsSync(at(replaced, current)) && existsSync(at(copy))) {
    const formerFiles = (await readdir(directory)).filter((name) => databaseFile.test(name))
    await move(formerFiles, directory, at(replaced))
    await rename(at(copy), at(incoming))
    await NodeDisk.make.syncDirectory(directory)
  }
  if (!existsSync(at(incoming, current))) return
  const newFiles = (await readdir(at(incoming))).filter((name) => name !== current)
  await move(newFiles, at(incoming), directory)
  await move([current], at(incoming), directory)
}

/** Creates the folder for the former files. The database may be open. */
export const prepareExchange = async (directory: string): Promise<void> => {
  await mkdir(join(directory, replaced))
  await NodeDisk.make.syncDirectory(directory)
}

/** Follows `prepareExchange`. Both databases must be closed, and the copy must be complete and synced. */
export const exchangeForCopy = async (directory: string): Promise<void> => {
  await move([current], directory, join(directory, replaced))
  await finishExchange(directory)
}

/** Deletes the former files and any unfinished copy. That can take long, so the database may be open. */
export const removeLeftovers = async (directory: string): Promise<void> => {
  for (const name of [copy, draft, incoming, replaced]) await rm(join(directory, name), { recursive: true, force: true })
  await NodeDisk.make.syncDirectory(directory)
}
