/**
 * Detects the times in which a node may have lost its shard groups without knowing it: while it is cut off from the metadata leader, while its
 * heartbeats go unanswered, and after a pause of its process. Doubt outlasts its cause, because the news of a failover may still be on its way.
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
  private unheardUntilMs = Number.NEGATIVE_INFINITY

  /** All times are those of a monotonic clock. */
  constructor(private observedAtMs: number) {}

  observe(nowMs: number, isCutOff: boolean, mayBeFenced = false): void {
    if (mayBeFenced) this.unheardUntilMs = nowMs + doubtMs
    if (isCutOff || nowMs - this.observedAtMs > pauseMs) {
      this.count++
      this.untilMs = nowMs + doubtMs
    }
    this.isCutOff = isCutOff
    this.observedAtMs = nowMs
  }

  /** This is also true directly after a pause, before the next observation. */
  isActive(nowMs: number): boolean {
    return nowMs < this.untilMs || nowMs - this.observedAtMs > pauseMs || this.isUnheard(nowMs)
  }

  /** Whether heartbeats have recently gone unanswered. That can last on a node that is merely slow, so it does not add to `count`. */
  isUnheard(nowMs: number): boolean {
    return nowMs < this.unheardUntilMs
  }
}
