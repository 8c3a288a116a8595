/**
 * Learns how many requests can wait in a queue and still finish before their clients give up.
 *
 * In an overloaded queue, the request whose turn has come is the one whose client is about to leave. The number of requests that began while
 * a client waited in vain is the length of queue that it could have sat out. That needs neither a clock nor the client's timeout.
 */

/** Single clients also leave for other reasons, so the limit follows the longest wait among this many. */
const departuresPerEstimate = 8
/** The rest of a client's patience is for its own request. */
const waitingShare = 0.75
/** A shorter queue could leave the workers idle. */
const waitingMin = 4

export class Patience {
  waitingMax = Number.POSITIVE_INFINITY
  startedCount = 0
  private departures = 0
  private longestWait = 0

  /** `startedCountAtArrival` is what `startedCount` was when the client began to wait. */
  noteDeparture(startedCountAtArrival: number): void {
    this.longestWait = Math.max(this.longestWait, this.startedCount - startedCountAtArrival)
    if (++this.departures < departuresPerEstimate) return
    this.waitingMax = Math.max(waitingMin, Math.floor(waitingShare * this.longestWait))
    this.departures = this.longestWait = 0
  }
}
