/**
 * Keeps the events `connected` and `disconnected` right for rules, which collect them from all nodes of a cluster.
 *
 * Invariants
 * - A client's next connection waits, as it does for a will, until the rules have stored their outputs for the end of the previous one.
 * - Another shard group has the event `disconnected` of each connected client, and publishes it if this group is lost.
 */
import { publishEvent } from "@effectmq/messaging/space/publishEvent"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import type { SpacePeers } from "@effectmq/messaging/SpacePeers"
import type { Session } from "../sessions/core/Session.js"
import { endingMsMax } from "../sessions/EndingSessions.js"
import type { PendingWills } from "../sessions/PendingWills.js"
import { nodeDownEvent } from "./core/SysEvents.js"

/** The members of the session registry that it needs. */
export interface PresenceSessions {
  readonly active: Iterable<Session>
  readonly wills: { readonly pending: Pick<PendingWills, "add"> }
  get(clientId: string): Session | undefined
}

export class ClusterPresence {
  private wasRead = false
  /** A group must withdraw the events that it has given out, also when no rule reads them any more. */
  private hasGivenEvents = false

  constructor(
    private readonly space: TenantSpace,
    private readonly peers: SpacePeers,
    private readonly sessions: PresenceSessions,
    /** The topic of a client's event `disconnected`. */
    private readonly topicOf: (clientId: string) => string,
    repeatConnected: (session: Session) => void
  ) {
    peers.lastEvents.onReported = (clientId) => {
      const session = sessions.get(clientId)
      if (session?.client?.accepted === true) repeatConnected(session)
    }
  }

  /** Covers the clients that were connected before a rule began to read their events, or that have moved here with their group. */
  *followRules(): Generator<void> {
    const isRead = this.isRead("-")
    const isNew = isRead && !this.wasRead
    this.wasRead = isRead
    if (!isNew) return
    for (const session of this.sessions.active) yield session.client?.accepted === true ? this.connected(session) : undefined
  }

  connected(session: Session): void {
    const { clientId, connection } = session
    if (!this.isRead(clientId)) return
    this.hasGivenEvents = true
    this.peers.lastEvents.connected(clientId, { connection, topic: this.topicOf(clientId), json: nodeDownEvent(session) })
  }

  /** Publishes the event and returns true, unless no rule reads it. */
  disconnected({ clientId, connection }: Session, json: () => string): boolean {
    const { peers, space } = this
    if (!this.isRead(clientId)) {
      if (this.hasGivenEvents) peers.lastEvents.ended(clientId, connection, false)
      return false
    }
    const { mayBeBehind } = peers
    const sinceMs = space.time.uptimeMs()
    const arrived = this.sessions.wills.pending.add(clientId)
    publishEvent(space, this.topicOf(clientId), json(), () => {
      peers.lastEvents.ended(clientId, connection, mayBeBehind || space.time.uptimeMs() - sinceMs >= endingMsMax)
      arrived()
    })
    return true
  }

  private isRead(clientId: string): boolean {
    const { routes } = this.space
    return routes.watchesSys && !this.peers.isAlone && routes.routeWithCrowd(this.topicOf(clientId)).streams.length > 0
  }
}
