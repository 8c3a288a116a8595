/**
 * Follows up an outage of the shard group, in steps. Clients that were connected before it and have no stored session missed messages, so
 * they are disconnected. So is a client whose will another group has published.
 *
 * Invariant: `isWillPublished` holds from the report of an outage on, also for the sessions that the steps have not reached.
 */
import { runInSteps } from "@effectmq/schemas/Ticks"
import { ReasonCode } from "../codec/ReasonCode.js"
import type { Session } from "../core/Session.js"

interface Outage {
  readonly endedAtMs: number
  readonly isWillPublished: (clientId: string) => boolean
}

export class Outages {
  private readonly pending = new Set<Outage>()

  constructor(
    private readonly sessions: Iterable<Session>,
    private readonly cancelWill: (session: Session) => void
  ) {}

  add(outage: Outage, done: () => void): void {
    this.pending.add(outage)
    runInSteps(this.followUp(outage, done))
  }

  isWillPublished({ clientId, connectedAtMs }: Session): boolean {
    for (const { endedAtMs, isWillPublished } of this.pending)
      if (connectedAtMs <= endedAtMs && isWillPublished(clientId)) return true
    return false
  }

  private *followUp(outage: Outage, done: () => void): Generator<void> {
    for (const session of this.sessions) {
      if (session.connectedAtMs <= outage.endedAtMs) {
        const isPublished = session.will !== undefined && outage.isWillPublished(session.clientId)
        if (isPublished) this.cancelWill(session)
        if (!session.durable || isPublished)
          session.client?.end(ReasonCode.implementationSpecificError, "this node was cut off from its cluster")
      }
      yield
    }
    this.pending.delete(outage)
    done()
  }
}
