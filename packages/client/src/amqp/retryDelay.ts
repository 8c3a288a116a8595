/**
 * Applies a `Schedule` to a job whose attempts run in different processes.
 *
 * The state of a `Schedule` cannot be stored, so it is rebuilt: the schedule is stepped once for each attempt so far, always with the latest
 * error, on a timeline that begins at the first failure.
 */
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Pull from "effect/Pull"
import { type Schedule, toStep } from "effect/Schedule"

/** Beyond this many attempts, a schedule is taken to have settled on its delay. */
const stepsMax = 10_000

export interface Attempts {
  readonly count: number
  readonly firstFailedAtMs: number
  readonly nowMs: number
}

/** The delay before the next attempt, or undefined if the schedule has ended. */
export const retryDelay = <E, R>(
  schedule: Schedule<unknown, E, never, R>,
  error: E,
  { count, firstFailedAtMs, nowMs }: Attempts
): Effect.Effect<number | undefined, never, R> =>
  Effect.gen(function* () {
    const step = yield* toStep(schedule)
    let dueMs = firstFailedAtMs
    for (let left = Math.min(count, stepsMax); left > 0; left--) {
      const atMs = left === 1 ? nowMs : Math.min(dueMs, nowMs)
      const decision = yield* Pull.catchDone(step(atMs, error), () => Effect.undefined)
      if (decision === undefined) return undefined
      dueMs = atMs + Duration.toMillis(decision[1])
    }
    return Math.max(0, dueMs - nowMs)
  })
