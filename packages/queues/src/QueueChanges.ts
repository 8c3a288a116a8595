/**
 * Lets periodic work skip its pass over very many queues while none of them changes, so that an idle node costs the same however many it has.
 */

/** Grows whenever the counts of a queue of this process may have changed, or a queue has come or gone. */
export const queueChanges = { count: 0 }

/** A pass over so few queues is never skipped. */
const unskippedQueuesMax = 1000
/** Retention shortens a stream without telling it. */
const skipMsMax = 60_000

export class QueuePasses {
  private changeCount = -1
  private queueCount = 0
  private passedAtMs = 0

  /** Whether the next pass could find anything that the last one has not seen. */
  get isNeeded(): boolean {
    if (this.queueCount <= unskippedQueuesMax || this.changeCount !== queueChanges.count) return true
    return performance.now() - this.passedAtMs > skipMsMax
  }

  /** A pass over about so many queues begins. */
  begin(queueCount: number): void {
    this.changeCount = queueChanges.count
    this.queueCount = queueCount
    this.passedAtMs = performance.now()
  }
}
