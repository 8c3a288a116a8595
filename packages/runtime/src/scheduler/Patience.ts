/**
 * Learns how many requests can wait in a queue and still finish before their clients give up.
 *
 * In an overloaded queue, the request whose turn has come is the one whose client is about to leave. A wait is measured as the number of
 * requests that began during it, which is the length of queue that the client could have sat out. That needs no clock and no client's timeout.
 */

/** Single clients also leave for other reasons, so the limit follows the longest wait among this many. */
const departuresPerEstimate = 8
/** The rest of a client's patience is for its own request. */
const waitingShare = 0.75
/** A shorter queue could leave the workers idle. */
const waitingMin = 4

const lengthFor = (wait: number): number => Math.max(waitingMin, Math.floor(waitingShare * wait))

/** `arrival` is always what `startedCount` was when the client began to wait. */
export class Patience {
  waitingMax = Number.POSITIVE_INFINITY
  startedCount = 0
  private latestServedWait = 0
  private departures = 0
  private longestVainWait = 0

  noteStart(arrival: number): void {
    this.latestServedWait = this.startedCount++ - arrival
    this.waitingMax = Math.max(this.waitingMax, lengthFor(this.latestServedWait))
  }

  noteDeparture(arrival: number): void {
    const wait = this.startedCount - arrival
    // A client that hangs up long before its turn says nothing about the others.
    if (wait <= waitingShare * this.latestServedWait) return
    this.longestVainWait = Math.max(this.longestVainWait, wait)
    if (++this.departures < departuresPerEstimate) return
    this.waitingMax = lengthFor(this.longestVainWait)
    this.departures = this.longestVainWait = 0
  }
}
