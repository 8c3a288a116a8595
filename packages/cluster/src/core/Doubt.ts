/**
 * Detects the times in which a node may have lost its shard groups without knowing it: while it is cut off from the metadata leader or
 * its heartbeats go unanswered, and after a pause of its process. Doubt outlasts its cause, because the news of a failover may still be on its way.
 */

/** How often `observe` must be called. */
export const observeMs = 250
/** A longer gap between two observations is a pause. */
const pauseMs = observeMs + 500
export const doubtMs = 1000

export class Doubt {
  /** The number of observations that found the node cut off or paused. */
  count = 0
  isCutOff = false
  private untilMs = Number.NEGATIVE_INFINITY

  /** All times are those of a monotonic clock. */
  constructor(private observedAtMs: number) {}

  observe(nowMs: number, isCutOff: boolean): void {
    if (isCutOff || nowMs - this.observedAtMs > pauseMs) {
      this.count++
      this.untilMs = nowMs + doubtMs
    }
    this.isCutOff = isCutOff
    this.observedAtMs = nowMs
  }

  /** This is also true directly after a pause, before the next observation. */
  isActive(nowMs: number): boolean {
    return nowMs < this.untilMs || nowMs - this.observedAtMs > pauseMs
  }
}
