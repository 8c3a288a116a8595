/**
 * Measures for how long a node's metadata have been stale.
 */
import { repeatOnTicks } from "@effectmq/runtime/clock/Ticks"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { uptimeMsNow } from "./uptime.js"

const sampleMs = 250

/** Returns `MetadataService.staleMs`. */
export const staleClock = (isStale: () => boolean): Effect.Effect<() => number, never, Scope> =>
  Effect.gen(function* () {
    let currentAtMs = uptimeMsNow()
    const staleMs = () => {
      const nowMs = uptimeMsNow()
      if (!isStale()) currentAtMs = nowMs
      return nowMs - currentAtMs
    }
    yield* repeatOnTicks(sampleMs, staleMs)
    return staleMs
  })
