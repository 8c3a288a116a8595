/**
 * Stores, cancels and publishes the wills of one tenant's sessions. `SessionRegistry` decides when a will is due.
 *
 * Invariant: a will is published at most once for each connection that set it, when its delay has passed or its session ends, whichever is
 * first. It is not published if the client disconnected normally, came back in time, or was never accepted [MQTT-3.1.2-8], [MQTT-3.1.2-10],
 * [MQTT-3.1.3-9].
 */
import { waitForRate } from "@effectmq/security/rates/core/waitForRate"
import type { Will } from "../codec/Packets.js"
import { readWillOrigin, type WillOrigin, willOriginOf } from "./core/Origins.js"
import type { Session } from "./core/Session.js"
import type { SessionContext, SessionPublisher } from "./core/SessionPorts.js"
import type { StoredWill } from "./core/SessionRecords.js"
import { Outages } from "./Outages.js"
import { PendingWills } from "./PendingWills.js"
import type { RestorePeriod } from "./RestorePeriod.js"
import { keptWillOf, ownedBy, WillPublication } from "./WillPublication.js"

/** The members of the registry that wills need. */
export interface WillOwners {
  /** The sessions that have a client or a will. */
  readonly active: Iterable<Session>
  get(clientId: string): Session | undefined
  /** Adds the session to `active`, or removes it. */
  track(session: Session): void
  /** Sets the session's timer to its next deadline. */
  arm(session: Session): void
  passIncarnation(incarnation: number): void
  /** Reports that the client id is free, unless it still has a session or a pending will. */
  reportEnd(clientId: string): void
}

/** Clients that connect and drop could otherwise add wills faster than the rate lets them go. */
const waitingForRateMax = 10_000

export class SessionWills {
  /** Wills published since the start. */
  publishedCount = 0
  /** Wills on their way, and jobs that may still publish or cancel some. */
  publishingCount = 0
  readonly pending: PendingWills
  readonly outages: Outages
  private readonly waiting: Array<() => void> = []
  private waitingForRate = 0

  constructor(
    private readonly context: SessionContext<Session>,
    private readonly restore: RestorePeriod,
    private readonly sessions: WillOwners
  ) {
    this.pending = new PendingWills(context.space.time, (clientId) => sessions.reportEnd(clientId))
    this.outages = new Outages(sessions.active, (session) => this.cancel(session))
  }

  /** No client may set a further will. */
  get isBacklogFull(): boolean {
    return this.waitingForRate >= waitingForRateMax
  }

  /** Must follow every change of a session's will, because another node publishes the will if this one is lost. */
  changed(session: Session): void {
    this.sessions.track(session)
    this.context.space.peers?.setWill(session.clientId, keptWillOf(session))
  }

  /** The will of a session that ends with its connection has a record from the beginning: a crash of the broker is such an end. */
  store(session: Session): void {
    if (session.will === undefined) return
    session.willOrigin = willOriginOf(session.clientId, session.incarnation, session.connection)
    this.context.journal.willChanged(session.clientId, session.willOrigin, ownedBy(session, session.will))
  }

  drop(session: Session): void {
    session.will = undefined
    this.changed(session)
    if (session.willOrigin !== undefined) this.context.journal.willChanged(session.clientId, session.willOrigin, undefined)
    session.willOrigin = undefined
  }

  cancel(session: Session): void {
    this.drop(session)
    session.willDueMs = 0
    if (session.durable) this.context.journal.headerChanged(session)
    if (session.client === undefined && !session.ended) this.sessions.arm(session)
  }

  /** The cluster went on without this node: see `Outages`. */
  endMissed(beforeMs: number, isWillPublished: (clientId: string, connection: number) => boolean): void {
    // The group must not save its sessions and leave before the published wills are cancelled.
    this.publishingCount++
    this.outages.add({ endedAtMs: beforeMs, isWillPublished }, () => this.finished())
  }

  /** Separates the will from its session and publishes it. From here on, it outlives the session and a restart. */
  publish(session: Session, isOverdue = this.restore.isOverdue(session)): void {
    const { will, willOrigin, clientId } = session
    session.willDueMs = 0
    if (will === undefined) return
    if (this.outages.isWillPublished(session)) return this.cancel(session)
    // The will was authorized at CONNECT, but its client may have lost that right since.
    if (!this.context.mayPublish(session, will)) return this.cancel(session)
    session.will = undefined
    session.willOrigin = undefined
    this.changed(session)
    this.publishedCount++
    // A will of QoS 0 need not survive a restart.
    const isKept = session.durable && will.qos > 0
    const origin = isKept ? willOriginOf(clientId, session.incarnation, session.connection) : willOrigin
    if (session.durable) this.context.journal.headerChanged(session)
    if (isKept && origin !== undefined) this.context.journal.willChanged(clientId, origin, ownedBy(session, will))
    const { address, connection, external, user } = session
    this.start({ clientId, user, external, address }, will, origin, isOverdue, connection)
  }

  private start(owner: SessionPublisher, will: Will, origin: string | undefined, isOverdue: boolean, connection?: number) {
    this.publishingCount++
    const [waitedMs, arrived] = [this.restore.waitOf(isOverdue), this.pending.add(owner.clientId)]
    const publication = new WillPublication(
      this.context,
      owner,
      will,
      origin,
      () => this.finished(),
      connection,
      waitedMs,
      arrived
    )
    const { account, mayWaitForRate, nowMs, space } = this.context
    account.received(1, will.payload.length)
    const waitMs = account.reserve(nowMs(), will.payload.length)
    if (waitMs === 0 || !mayWaitForRate()) return publication.publish()
    this.waitingForRate++
    waitForRate({ rate: account.rate, time: space.time, waitMs, isOver: () => !mayWaitForRate() }, () => {
      this.waitingForRate--
      publication.publish()
    })
  }

  /** Ends one unit of the work that `publishingCount` counts. */
  finished(): void {
    if (--this.publishingCount === 0) for (const done of this.waiting.splice(0)) done()
  }

  /** A restart has found that the will of that connection was published. */
  foundPublished({ clientId, incarnation, connection }: WillOrigin): void {
    const session = this.sessions.get(clientId)
    if (session?.incarnation !== incarnation || session.connection !== connection || session.will === undefined) return
    session.will = undefined
    session.willDueMs = 0
    this.changed(session)
    this.context.journal.headerChanged(session)
  }

  /** Resumes the publications that a restart has interrupted. All sessions must have been restored. */
  resume(willsByOrigin: Iterable<readonly [origin: string, will: StoredWill]>): void {
    for (const [origin, { owner, ...will }] of willsByOrigin) {
      const found = readWillOrigin(origin)
      if (found !== undefined) {
        this.sessions.passIncarnation(found.incarnation)
        this.foundPublished(found)
      }
      const clientId = found?.clientId ?? ""
      // Its client may have lost that right while the broker was down.
      if (owner !== undefined && !this.context.mayPublish({ ...owner, clientId, address: "" }, will)) {
        this.context.journal.willChanged(clientId, origin, undefined)
      } else {
        const publisher = { clientId, user: owner?.user, external: owner?.external, address: "" }
        this.start(publisher, will, origin, true, found?.connection)
      }
    }
  }

  /** Calls back when no will is on its way. */
  whenPublished(done: () => void): void {
    if (this.publishingCount === 0) done()
    else this.waiting.push(done)
  }
}
