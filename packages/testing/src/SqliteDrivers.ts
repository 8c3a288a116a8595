/**
 * The SQLite drivers to run a suite over.
 */
import { available, drivers, type SqliteDriver } from "@effectmq/storage/sqlite/SqliteDriver"
import * as Effect from "effect/Effect"

/** Each driver that loads here, and both in turn, so that each opens what the other wrote. Call `next` for every open. */
export const driverCases = async (): Promise<ReadonlyArray<{ readonly name: string; readonly next: () => SqliteDriver }>> => {
  const alone = drivers.map((name) => ({ name, next: () => name }))
  if ((await Effect.runPromise(available)) !== drivers[0]) {
    Effect.runSync(Effect.logWarning(`did not run: the tests of ${drivers[0]} need the binary of better-sqlite3`))
    return alone.slice(1)
  }
  let opens = 0
  return [...alone, { name: "both drivers in turn", next: () => drivers[opens++ % 2 === 0 ? 0 : 1] }]
}
