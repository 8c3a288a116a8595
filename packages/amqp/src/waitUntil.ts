/**
 * A bounded wait for work in flight, before a move or a stop.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import * as Effect from "effect/Effect"

const checkMs = 5

/** It uses the host's timers, because a test clock must not hold up a stop. */
export const waitUntil = (holds: () => boolean, durationMsMax: number): Effect.Effect<void> =>
  Effect.callback((resume) => {
    const untilMs = performance.now() + durationMsMax
    const check = (): void => {
      if (holds() || performance.now() >= untilMs) resume(Effect.void)
      else systemTime.after(checkMs, check)
    }
    check()
  })
