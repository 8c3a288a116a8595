/**
 * This group's routes on their way to one process. The groups of that process each have a link to this group, and the oldest link carries them.
 */
import type { PeerMessage } from "./PeerMessages.js"

export interface RouteCarrier {
  send(frame: Buffer): void
  sendAll(words: Iterator<PeerMessage>): void
}

export class RouteFeed {
  /** The number of the latest change that the process routes by. */
  confirmed = -1
  private carriers: ReadonlyArray<RouteCarrier> = []

  constructor(private readonly wholeTable: () => Iterator<PeerMessage>) {}

  add(carrier: RouteCarrier): void {
    this.carriers = [...this.carriers, carrier]
    if (this.carriers.length === 1) carrier.sendAll(this.wholeTable())
  }

  remove(carrier: RouteCarrier): void {
    const [first] = this.carriers
    this.carriers = this.carriers.filter((other) => other !== carrier)
    if (first === carrier) this.carriers[0]?.sendAll(this.wholeTable())
  }

  send(change: Buffer): void {
    this.carriers[0]?.send(change)
  }
}
