/**
 * The entry point of the thread that `checkPagesInThread` starts. It opens the database as the store does, checks it and closes it.
 */
import { parentPort, workerData } from "node:worker_threads"
import { SqlClient } from "effect/sql/SqlClient"
import * as SqliteClient from "@effectmq/storage/sqlite/SqliteClient"
import * as Effect from "effect/Effect"
import type { PageCheckResult } from "./checkPagesInThread.js"
import { checkPages, checkTables, connect } from "./SqliteFile.js"
import { guarded } from "./StoreFailure.js"

const filename: string = workerData

const check = Effect.flatMap(SqlClient, connect).pipe(
  Effect.tap(checkTables),
  Effect.tap(checkPages),
  Effect.scoped,
  Effect.provide(SqliteClient.layer({ filename }))
)

const result = Effect.match(guarded("opening", filename, check), {
  onFailure: ({ message, reason }): PageCheckResult => ({ message, reason }),
  onSuccess: (): PageCheckResult => "whole"
})

parentPort?.postMessage(await Effect.runPromise(result))
