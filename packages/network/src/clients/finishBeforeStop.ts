/**
 * Lets a stop wait for the messages of clients that expect no answer, and therefore never send them again.
 */
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"

const lookMs = 10
const waitMsMax = 5000

/** It uses the host's timer, because a test clock must not hold up a stop. */
const pause = Effect.callback<void>((resume) => void setTimeout(() => resume(Effect.void), lookMs))

/** Call it before the listeners are opened, so that it waits after they have closed. `warning` is logged if work remains. */
export const finishBeforeStop = (unfinishedCount: () => number, warning: string): Effect.Effect<void, never, Scope> =>
  Effect.addFinalizer(() =>
    Effect.gen(function* () {
      for (let waitedMs = 0; unfinishedCount() > 0 && waitedMs < waitMsMax; waitedMs += lookMs) yield* pause
      if (unfinishedCount() > 0) yield* Effect.annotateLogs(Effect.logWarning(warning), { count: unfinishedCount() })
    })
  )
