/**
 * SQLite checks the pages of a database in one statement, which reads the whole file and cannot pause. A large file is therefore checked by
 * a thread of its own, before the store opens it.
 */
import { Worker } from "node:worker_threads"
import * as Effect from "effect/Effect"
import { RaftStoreError } from "../../RaftStore.js"

export type PageCheckResult = "whole" | Pick<RaftStoreError, "reason" | "message">

/** Node cannot run the sources, so from there it takes the built file. This throws in a CommonJS bundle, which has no `import.meta`. */
const scriptUrl = (): URL =>
  new URL(
    import.meta.url.endsWith(".ts") ? "../../../dist/stores/sqlite/pageCheckThread.js" : "./pageCheckThread.js",
    import.meta.url
  )

/**
 * Succeeds with false if the thread could not run, as in a user's own bundle that lacks its file. The caller must then check the pages itself.
 * It cannot be interrupted, because the thread holds the file's lock until it has ended.
 */
export const checkPagesInThread = (filename: string): Effect.Effect<boolean, RaftStoreError> =>
  Effect.callback<boolean, RaftStoreError>((resume) => {
    let outcome: Effect.Effect<boolean, RaftStoreError> = Effect.succeed(false)
    new Worker(scriptUrl(), { execArgv: [], workerData: filename })
      .on("message", (result: PageCheckResult) => {
        outcome = result === "whole" ? Effect.succeed(true) : Effect.fail(new RaftStoreError(result))
      })
      .on("error", (cause) => {
        outcome = Effect.die(cause)
      })
      .on("exit", () => resume(outcome))
  }).pipe(
    Effect.catchDefect((cause) => Effect.as(Effect.logWarning(`${filename} cannot be checked in a thread: ${cause}`), false)),
    Effect.uninterruptible
  )
