/**
 * Follows up an outage of the shard group, in steps. Clients that were connected before it and have no stored session missed messages, so
 * they are disconnected. So is a client whose will another group has published.
 *
 * Invariant: `isWillPublished` and `mustDisconnect` hold from the report of an outage on, also for the sessions that the steps have not reached.
 */
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { ReasonCode } from "../codec/ReasonCode.js"
import type { Session } from "./core/Session.js"

interface Outage {
  readonly endedAtMs: number
  readonly isWillPublished: (clientId: string, connection: number) => boolean
}

export class Outages {
  private readonly pending = new Set<Outage>()

  constructor(
    private readonly sessions: Iterable<Session>,
    private readonly cancelWill: (session: Session) => void
  ) {}

  add(outage: Outage, done: () => void): void {
    this.pending.add(outage)
    runInSteps("mqtt.outages", this.followUp(outage, done))
  }

  isWillPublished({ clientId, connectedAtMs, connection }: Session): boolean {
    for (const { endedAtMs, isWillPublished } of this.pending)
      if (connectedAtMs <= endedAtMs && isWillPublished(clientId, connection)) return true
    return false
  }

  /** Such a client gets no newer message, which would hide its gap, and must not publish after its will. */
  mustDisconnect(session: Session): boolean {
    if (this.pending.size === 0) return false
    if (session.durable) return session.will !== undefined && this.isWillPublished(session)
    for (const { endedAtMs } of this.pending) if (session.connectedAtMs <= endedAtMs) return true
    return false
  }

  /** Applies the pending outages to the session now. */
  catchUp(session: Session): void {
    if (!this.mustDisconnect(session)) return
    if (session.will !== undefined && this.isWillPublished(session)) this.cancelWill(session)
    session.client?.end(ReasonCode.implementationSpecificError, "this node was cut off from its cluster")
  }

  private *followUp(outage: Outage, done: () => void): Generator<void> {
    for (const session of this.sessions) yield this.catchUp(session)
    this.pending.delete(outage)
    done()
  }
}
