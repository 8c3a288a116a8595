/**
 * Tries to open a queue until that succeeds.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import type { Queue } from "../Queue.js"
import type { Time } from "../Time.js"

const retryMs = 1000
/** Failed tries for each line in the log. */
const triesPerLine = 60

interface Attempt {
  readonly tenant: string
  readonly name: string
  readonly open: () => Effect.Effect<Queue, StorageError>
}

export const untilOpen = Effect.fnUntraced(function* (
  { name, open, tenant }: Attempt,
  time: Time,
  failed: (fault: string) => void
) {
  for (let count = 0; ; count++) {
    const exit = yield* Effect.exit(open())
    if (exit._tag === "Success") return exit.value
    const error = Cause.prettyErrors(exit.cause)[0]?.message ?? "interrupted"
    failed(error)
    if (count % triesPerLine === 0) {
      const line = Effect.logError("a queue cannot be opened; retrying")
      yield* Effect.annotateLogs(line, { tenant, queue: name, error })
    }
    yield* Effect.async<void>((resume) => Effect.sync(time.after(retryMs, () => resume(Effect.void))))
  }
})
