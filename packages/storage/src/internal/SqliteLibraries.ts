/**
 * The two native SQLite libraries. Each is loaded when it is first used, so a machine needs only one of them.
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

/** Bundlers follow only a literal `require`, which an ES module does not have. */
const load = (name: string, bundled: () => unknown): unknown => {
  try {
    return bundled()
  } catch {
    return createRequire(import.meta.url)(name)
  }
}

export const openBetterSqlite = (filename: string): NativeDatabase => {
  const Database = load("better-sqlite3", () => require("better-sqlite3")) as Library
  return new Database(filename, { timeout: 0 })
}

const loadPrebuilt = (): Library => {
  try {
    const library = load("@photostructure/sqlite", () => require("@photostructure/sqlite")) as { readonly DatabaseSync: Library }
    return library.DatabaseSync
  } catch (cause) {
    throw new Error(
      "the fallback SQLite driver does not load on this machine. To build the default driver, which can take a few minutes, " +
        'run "npm install better-sqlite3@12 --ignore-scripts" and "npm rebuild better-sqlite3 --foreground-scripts"',
      { cause }
    )
  }
}

export const openPrebuilt = (filename: string): NativeDatabase => new (loadPrebuilt())(filename)

/** False where it is not installed, not compiled, or compiled for another version of Node. */
export const hasBetterSqlite = (): boolean => {
  try {
    openBetterSqlite(":memory:").close()
    return true
  } catch {
    return false
  }
}
