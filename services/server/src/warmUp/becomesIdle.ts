/**
 * Waits for a moment in which the event loop has little to do. Succeeds with false if the node stays busy, because its own work then warms it up.
 */
import { performance } from "node:perf_hooks"
import * as Effect from "effect/Effect"

const lookMs = 250
const looksMax = 120
const idleUtilizationMax = 0.1

export const becomesIdle: Effect.Effect<boolean> = Effect.gen(function* () {
  for (let looks = 0; looks < looksMax; looks++) {
    const before = performance.eventLoopUtilization()
    yield* Effect.sleep(lookMs)
    if (performance.eventLoopUtilization(before).utilization <= idleUtilizationMax) return true
  }
  return false
})
