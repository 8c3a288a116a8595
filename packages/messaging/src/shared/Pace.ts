/**
 * Measures how often a member of a shared subscription, or any member in a shard group, makes room for its next message.
 * Acknowledgements only set a flag, and the periodic check reads the clock.
 */
export class Pace {
  hasProgressed = false
  /**
   * Whether its oldest messages may go to another busy member now. That is so right after its turn, and when its turn is overdue.
   * At other times a message could be passed on just before it is served, again and again.
   */
  mayPass = true
  /** How much longer than its oldest message another message must have waited to be better off here. Infinite before any progress. */
  leadMs = Number.POSITIVE_INFINITY
  private intervalMs = Number.POSITIVE_INFINITY

  constructor(private progressedAtMs: number) {}

  check(uptimeMs: number): void {
    const { hasProgressed } = this
    const idleMs = uptimeMs - this.progressedAtMs
    if (hasProgressed) {
      this.intervalMs = idleMs
      this.progressedAtMs = uptimeMs
      this.hasProgressed = false
    }
    this.mayPass = hasProgressed || this.intervalMs === Number.POSITIVE_INFINITY || idleMs > 2 * this.intervalMs
    // The oldest messages of equal members differ by up to one interval.
    this.leadMs = 2 * Math.max(this.intervalMs, idleMs)
  }
}
