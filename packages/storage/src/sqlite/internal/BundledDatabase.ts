/**
 * In the bundles, `@effect/sql-sqlite-node` imports this module in place of better-sqlite3, which the package `effectmq` does not install
 * (docs/adr/0008-what-is-installed.md). It opens files with better-sqlite3 if that is installed and built, and otherwise with a prebuilt library.
 */
import { hasBetterSqlite, openBetterSqlite, openPrebuilt } from "./SqliteLibraries.js"

/** Gives a prebuilt library the members of better-sqlite3 that the driver calls on behalf of `SqliteDriver`. */
export const openAdapted = (filename: string) => {
  const database = openPrebuilt(filename)
  return {
    close: () => database.close(),
    prepare: (text: string) => {
      const statement = database.prepare(text)
      let isRaw = false
      return {
        // Unlike better-sqlite3, these libraries also accept `all` for a statement that returns no rows.
        reader: true,
        all: (...values: Array<unknown>) => {
          const rows = statement.all(...values)
          return isRaw ? rows.map((row) => Object.values(row as object)) : rows
        },
        raw: (isOn: boolean) => {
          isRaw = isOn
        },
        safeIntegers: (isOn: boolean) => (statement as unknown as { setReadBigInts(isOn: boolean): void }).setReadBigInts(isOn)
      }
    }
  }
}

/** The driver calls it with `new`, which an arrow function does not allow. */
// biome-ignore lint/style/noDefaultExport: the driver imports the default export.
export default function Database(filename: string) {
  return hasBetterSqlite() ? openBetterSqlite(filename) : openAdapted(filename)
}
