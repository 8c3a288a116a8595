/**
 * The native SQLite libraries. Each is loaded when it is first used, so a machine needs only one of them.
 */
import { createRequire } from "node:module"

export interface NativeStatement {
  all(...values: Array<unknown>): ReadonlyArray<unknown>
}

export interface NativeDatabase {
  exec(text: string): unknown
  prepare(text: string): NativeStatement
  close(): unknown
}

interface Library {
  new (filename: string, options?: { readonly timeout: number }): NativeDatabase
}

/** On macOS, a plain `fsync` leaves the data in the drive's cache. Other systems ignore this setting. */
export const flushDriveCache = "PRAGMA fullfsync = ON"

/** Bundlers follow only a literal `require`, which an ES module does not have. */
const load = (name: string, bundled: () => unknown): unknown => {
  try {
    return bundled()
  } catch {
    return createRequire(import.meta.url)(name)
  }
}

/** An installed package finds the project's copy, which may have any version. Version 13 crashes Node 20. */
const loadBetterSqlite = (): Library => {
  const { version } = load("better-sqlite3/package.json", () => require("better-sqlite3/package.json")) as { version: string }
  if (!version.startsWith("12.")) throw new Error(`better-sqlite3 ${version} is not supported`)
  return load("better-sqlite3", () => require("better-sqlite3")) as Library
}

export const openBetterSqlite = (filename: string): NativeDatabase => new (loadBetterSqlite())(filename, { timeout: 0 })

/** `@photostructure/sqlite` is a port of `node:sqlite`, so both have this interface. Node has that module from 22.13 on. */
interface PrebuiltModule {
  readonly DatabaseSync: Library
}

const loadPrebuilt = () => {
  try {
    const module = load("@photostructure/sqlite", () => require("@photostructure/sqlite")) as PrebuiltModule
    return { name: "@photostructure/sqlite", module } as const
  } catch (cause) {
    try {
      return { name: "node:sqlite", module: createRequire(import.meta.url)("node:sqlite") as PrebuiltModule } as const
    } catch {
      throw new Error(
        "no prebuilt SQLite library loads on this machine. Use Node 22.13 or newer, or compile SQLite, which takes a few minutes: " +
          'run "npm install better-sqlite3@12 --ignore-scripts" and "npm rebuild better-sqlite3 --foreground-scripts"',
        { cause }
      )
    }
  }
}

export const openPrebuilt = (filename: string): NativeDatabase => new (loadPrebuilt().module.DatabaseSync)(filename)

/** False where it is not installed, not compiled, or compiled for another version of Node. */
export const hasBetterSqlite = (): boolean => {
  try {
    openBetterSqlite(":memory:").close()
    return true
  } catch {
    return false
  }
}

/** Names the library that the default driver and the lock of a directory use. Throws if no library loads. */
export const libraryName = (): string => (hasBetterSqlite() ? "better-sqlite3" : loadPrebuilt().name)
