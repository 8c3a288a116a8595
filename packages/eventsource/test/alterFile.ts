/** Does to a SQLite file what no event store does. */
import * as SqlClient from "effect/sql/SqlClient"
import * as SqliteClient from "@effectmq/storage/sqlite/SqliteClient"
import * as Effect from "effect/Effect"

export const alterFile = (filename: string, ...statements: ReadonlyArray<string>): Promise<void> =>
  Effect.flatMap(SqlClient.SqlClient, (sql) =>
    Effect.forEach(statements, (statement) => sql.unsafe(statement), { discard: true })
  ).pipe(Effect.provide(SqliteClient.layer({ filename })), Effect.runPromise)
