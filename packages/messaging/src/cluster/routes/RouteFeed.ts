/**
 * This group's routes on their way to one process. The groups of that process each have a link to this group, and the oldest link carries them.
 */
import type { OwnRoutes } from "../core/OwnRoutes.js"
import type { PeerMessage } from "../links/PeerMessages.js"

export interface RouteCarrier {
  send(frame: Buffer): void
  sendAll(words: Iterator<PeerMessage>): void
}

const changesPerMessage = 500

/** All routes of a group up to the change with this number. */
export function* wholeTable(
  tenantsByName: ReadonlyMap<string, { readonly own: OwnRoutes }>,
  number: number
): Generator<PeerMessage> {
  for (const [tenant, { own }] of [...tenantsByName]) {
    let changes: Array<readonly [string, number]> = []
    for (const change of own.whole()) {
      changes.push(change)
      if (changes.length < changesPerMessage) continue
      yield { is: "routes", tenant, isWhole: true, changes }
      changes = []
    }
    if (changes.length > 0) yield { is: "routes", tenant, isWhole: true, changes }
  }
  yield { is: "whole", number }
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
