/**
 * Tries to open a queue until that succeeds.
 */
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import type { Queue } from "../Queue.js"
import type { Time } from "@effectmq/runtime/clock/Time"

const retryMs = 1000
const failure = "a queue cannot be opened; retrying"

/** A store that is down fails all its queues alike, so one line of the log stands for all tries with the same error. */
export const makeFailureLines = (time: Time): ClientLines => new ClientLines(() => time.uptimeMs())

interface Attempt {
  readonly tenant: string
  readonly name: string
  readonly open: () => Effect.Effect<Queue, StorageError>
}

export const untilOpen = Effect.fnUntraced(function* (
  { name, open, tenant }: Attempt,
  time: Time,
  lines: ClientLines,
  failed: (fault: string) => void
) {
  for (;;) {
    const exit = yield* Effect.exit(open())
    if (exit._tag === "Success") return exit.value
    const error = Cause.prettyErrors(exit.cause)[0]?.message ?? "interrupted"
    failed(error)
    const count = lines.take(tenant, error)
    if (count > 0) yield* Effect.annotateLogs(Effect.logError(failure), { tenant, queue: name, error, count })
    yield* Effect.callback<void>((resume) => Effect.sync(time.after(retryMs, () => resume(Effect.void))))
  }
})
