/**
 * Limits the rate at which a background job reads.
 */
import * as Effect from "effect/Effect"
import { nextTurnOf } from "./turns.js"

const burstMsMax = 2000
const burstBytesMax = 4 * 1024 * 1024

/**
 * Makes the pause for a job that reads at a limited rate, which runs it after each read. The job reads in short bursts and sleeps between
 * them, because each wake-up costs an idle process more than a small read.
 */
export const makeRatePause = (name: string): ((bytes: number, bytesPerSecond: number) => Effect.Effect<void>) => {
  let burstBytes = 0
  let burstMs = 0
  return (bytes, bytesPerSecond) =>
    Effect.suspend(() => {
      burstBytes += bytes
      // The rate may change within a burst.
      burstMs += (1000 * bytes) / bytesPerSecond
      if (burstMs < burstMsMax && burstBytes < burstBytesMax) return nextTurnOf(name)
      const sleep = Effect.sleep(burstMs)
      burstBytes = 0
      burstMs = 0
      return sleep
    })
}
