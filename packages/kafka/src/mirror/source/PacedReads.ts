/**
 * Paces the reads of a schema registry, whose rate limit the mirror shares with the source's applications. Confluent Cloud allows 75 reads
 * a second, which is more than the two rates here together.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { Overloaded } from "../../client/http.js"

const readsPerSecond = { usual: 20, urgent: 40 }
const attemptsMax = 5
const pauseMsMax = 3_600_000
/** A long pause is divided, so that a mirror that has ended does not wait for it. */
const sleepMsMax = 250

export class PacedReads {
  private readonly nextAtMs = { usual: 0, urgent: 0 }
  private pausedUntilMs = 0

  async run<A>(
    read: () => Promise<A>,
    { isUrgent, isWanted }: { readonly isUrgent: boolean; readonly isWanted: () => boolean }
  ): Promise<A> {
    const lane = isUrgent ? "urgent" : "usual"
    for (let failures = 0; isWanted();) {
      const waitMs = Math.max(this.nextAtMs[lane], this.pausedUntilMs) - performance.now()
      if (waitMs > 0) {
        await new Promise((resolve) => setTimeout(resolve, Math.min(Math.ceil(waitMs), sleepMsMax)))
        continue
      }
      this.nextAtMs[lane] = performance.now() + 1000 / readsPerSecond[lane]
      try {
        return await read()
      } catch (error) {
        if (!(error instanceof Overloaded)) throw error
        const pauseMs = Math.min(error.pauseMs || backoffMs({ firstMs: 1000, maxMs: 30_000 }, failures), pauseMsMax)
        this.pausedUntilMs = Math.max(this.pausedUntilMs, performance.now() + pauseMs)
        if (++failures === attemptsMax) throw error
      }
    }
    throw new Error("the mirror has stopped")
  }
}
