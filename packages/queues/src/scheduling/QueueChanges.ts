/**
 * Lets periodic work skip its pass over very many queues while none of them changes, so that an idle node costs the same however many it has.
 */

export const queueChanges = {
  /** Grows whenever the counts of a queue of this process may have changed, or a queue has come or gone. */
  count: 0,
  /** Whether this process has ever opened a stream. Retention shortens a stream without a change of `count`. */
  hasStreams: false
}

/** A pass over so few queues is never skipped. */
const unskippedQueuesMax = 1000
const skipMsMax = 600_000
const skipMsMaxWithStreams = 60_000

export class QueuePasses {
  private changeCount = -1
  private queueCount = 0
  private passedAtMs = 0

  /** Whether the next pass could find anything that the last one has not seen. */
  get isNeeded(): boolean {
    if (this.queueCount <= unskippedQueuesMax || this.changeCount !== queueChanges.count) return true
    return performance.now() - this.passedAtMs > (queueChanges.hasStreams ? skipMsMaxWithStreams : skipMsMax)
  }

  /** A pass over about so many queues begins. `changeCount` is the count from before they were listed. */
  begin(queueCount: number, changeCount = queueChanges.count): void {
    this.changeCount = changeCount
    this.queueCount = queueCount
    this.passedAtMs = performance.now()
  }
}
