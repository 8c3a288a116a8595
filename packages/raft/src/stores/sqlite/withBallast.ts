/**
 * Repeats a statement that found the disk full with space from the ballast. Otherwise no topic could be deleted to free space.
 * Each statement of the store is atomic, so one that has failed has changed nothing.
 */
import type { SqlError } from "effect/sql/SqlError"
import type { Ballast } from "@effectmq/storage/disk/Ballast"
import { sqliteCodeOf } from "@effectmq/storage/sqlite/SqliteError"
import * as Effect from "effect/Effect"
import type { Database } from "./SqliteFile.js"

const isFull = (error: SqlError): boolean => sqliteCodeOf(error) === "SQLITE_FULL"

export const withBallast = (database: Database, ballast: Ballast | undefined): Database => {
  if (ballast === undefined) return database
  const drawing = <A>(
    values: ReadonlyArray<unknown>,
    statement: Effect.Effect<A, SqlError>,
    failures = 1
  ): Effect.Effect<A, SqlError> =>
    Effect.catchIf(statement, isFull, (error) => {
      const bytes = values.reduce<number>((sum, value) => sum + (value instanceof Uint8Array ? value.length : 0), 0)
      return ballast.release(bytes, failures) ? drawing(values, statement, failures + 1) : Effect.fail(error)
    })
  return {
    run: (statement, ...values) => drawing(values, database.run(statement, ...values)),
    rows: (statement, ...values) => drawing(values, database.rows(statement, ...values))
  }
}
