/**
 * The sessions of one tenant by client id: who takes over whom, which wills are due, which sessions expire.
 *
 * Invariants
 * - A client id has at most one session, and a session at most one connection.
 * - A session belongs to its user: another user who comes with the client id gets a new one, and the old one ends. What an anonymous
 *   client left goes on with whoever comes first: everybody could have come without a name too.
 * - A will is published at most once per connection that set it: when its delay has passed or its session ends, whichever is
 *   first, and not at all where the client said goodbye, came back in time, or was never let in [MQTT-3.1.2-8], [MQTT-3.1.2-10],
 *   [MQTT-3.1.3-9].
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import { postponedMs, recheckPostponedMs } from "@effectmq/runtime/clock/NodeClock"
import type { Will } from "../codec/Packets.js"
import { ReasonCode } from "../codec/ReasonCode.js"
import { clearQueue } from "./core/clearQueue.js"
import { type ClientEvents, type DisconnectReason, noClientEvents } from "./core/ClientEvents.js"
import { Session } from "./core/Session.js"
import type { SessionContext, SessionOutput, SessionPublisher } from "./core/SessionPorts.js"
import { readWillOrigin, type StoredWill, type WillOrigin, willOriginOf } from "./core/SessionRecords.js"
import { TimerHeap } from "./core/TimerHeap.js"
import { changeEach, changeInSteps } from "./changeInSteps.js"
import { EndingSessions } from "./EndingSessions.js"
import { loseExclusive } from "./loseExclusive.js"
import type { OpenRequest } from "./OpenRequest.js"
import { Outages } from "./Outages.js"
import { PendingWills } from "./PendingWills.js"
import { RestorePeriod } from "./RestorePeriod.js"
import { type SessionSummary, summariesOf } from "./SessionSummary.js"
import { SessionTable } from "./SessionTable.js"
import { sessionSet } from "./sessionSet.js"
import { expiryOf, seenAtMs, shiftTimes, willDueMsOf } from "./sessionTimes.js"
import { keptWillOf, ownedBy, WillPublication } from "./WillPublication.js"

export type { OpenRequest, SessionSummary }

export class SessionRegistry {
  readonly sessionsByClientId = new SessionTable<Session>()
  /** The sessions that have a client or a will. Work on connections must not visit a million offline sessions. */
  readonly active = sessionSet()
  private readonly timers = new TimerHeap()
  readonly outages = new Outages(this.active, (session) => this.cancelWill(session))
  private lastIncarnation = 0
  /** When the restored sessions began to run. */
  private begunAtMs = 0
  /** The sum of all corrections of the clock. */
  private clockShiftMs = 0
  /** Sessions up to this incarnation are being deleted, and no client may resume them. */
  private deletedIncarnation = -1
  private isExpiring = false
  private connected = 0
  private persistent = 0
  /** Wills published since start. */
  willsPublished = 0
  /** Sessions that ended because their time was over, since start. */
  sessionsExpired = 0
  /** Wills on their way. */
  publishingCount = 0
  private waiting: Array<() => void> = []
  events: ClientEvents = noClientEvents
  /** Called when a session begins and when its end is durable, apart from those that are restored. */
  onSession: ((clientId: string, exists: boolean) => void) | undefined = undefined
  readonly ending: EndingSessions
  readonly pendingWills: PendingWills

  constructor(
    private readonly context: SessionContext<Session>,
    private readonly restore = new RestorePeriod()
  ) {
    this.ending = new EndingSessions(context.space.time, (clientId) => this.reportEnd(clientId))
    this.pendingWills = new PendingWills(context.space.time, (clientId) => this.reportEnd(clientId))
    context.space.log.holdSessions(() => this.values())
  }

  get size(): number {
    return this.sessionsByClientId.size
  }

  get connectedCount(): number {
    return this.connected
  }

  /** Sessions that outlive their connections, whether there is one or not. */
  get persistentCount(): number {
    return this.persistent + (this.sessionsByClientId.dormant?.size ?? 0)
  }

  /** Messages that wait for any of the sessions. NaN while some sessions are dormant. */
  get queuedCount(): number {
    return this.context.space.log.lacksReaders ? Number.NaN : this.context.counters.totals.queued
  }

  get(clientId: string): Session | undefined {
    return this.sessionsByClientId.get(clientId)
  }

  values(): IterableIterator<Session> {
    return this.sessionsByClientId.values()
  }

  /**
   * Gives a client its session: a new one, or the one its user left. Whoever has it now is disconnected [MQTT-3.1.4-3]. The caller
   * sends CONNACK, once `Session.afterWrite` says so where the session is durable, and attaches.
   */
  open(request: OpenRequest, client: SessionOutput): { readonly session: Session; readonly present: boolean } {
    const { clientId } = request
    const nowMs = this.context.nowMs()
    let session = this.unlessDeleted(clientId)
    const startsNew = request.cleanStart || session?.belongsToAnother(request.user) === true
    if (session?.client !== undefined) this.takeOver(session, startsNew)
    // What has been due since the last tick, or since before a restart, comes first: its will, or its end.
    else if (session !== undefined) this.deadline(session, nowMs)
    this.clientCame(clientId, startsNew)
    session = this.sessionsByClientId.get(clientId)
    if (session !== undefined && startsNew) {
      // [MQTT-3.1.2-4]
      this.end(session)
      session = undefined
    }
    const present = session !== undefined
    if (session === undefined) {
      const durable = request.expirySeconds > 0
      const incarnation = (this.lastIncarnation = Math.max(nowMs, this.lastIncarnation + 1))
      session = new Session({ clientId, version: request.version, incarnation, createdAtMs: nowMs, durable }, this.context)
      this.sessionsByClientId.add(session)
      this.onSession?.(clientId, true)
      if (durable) this.persistent++
    }
    session.version = request.version
    session.expirySeconds = request.expirySeconds
    session.user = request.user
    session.external = request.external
    session.address = request.address
    session.will = request.will
    // It follows the clock, so that a restore from a backup does not bring back the origin of an earlier will.
    session.connection = Math.max(session.connection + 1, Math.floor(nowMs))
    this.connect(session, client, nowMs)
    if (session.durable) this.context.journal.headerChanged(session)
    else this.keepWill(session)
    return { session, present }
  }

  /** Gives a session that has no client its connection, and stores nothing. */
  connect(session: Session, client: SessionOutput, connectedAtMs: number): void {
    session.client = client
    this.tellWill(session)
    session.willDueMs = 0
    session.disconnectedAtMs = 0
    session.connectedAtMs = connectedAtMs
    this.timers.clear(session)
    this.connected++
  }

  /** Its client has authenticated again, with other groups or roles. */
  renewed(session: Session, external: ExternalIdentity | undefined): void {
    session.external = external
    this.tellWill(session)
    if (session.durable) this.context.journal.headerChanged(session)
    else this.keepWill(session)
  }

  /**
   * A connection has ended. `keepWill`: it ended other than by DISCONNECT with reason 0. `expirySeconds` where DISCONNECT
   * changed it.
   */
  closed(session: Session, client: SessionOutput, reason: DisconnectReason, keepWill: boolean, expirySeconds?: number): void {
    if (session.client !== client) return
    const nowMs = this.context.nowMs()
    this.disconnect(session)
    session.detach()
    session.disconnectedAtMs = nowMs
    session.clockShiftMs = this.clockShiftMs
    if (expirySeconds !== undefined) session.expirySeconds = expirySeconds
    // [MQTT-3.14.4-3]; and where the CONNECT has not been accepted there was none yet [MQTT-3.1.2-8].
    if (!keepWill || !client.accepted) this.dropWill(session)
    if (client.accepted) this.events.disconnected(session, reason)
    if (session.expirySeconds === 0) return this.end(session)
    if (session.will !== undefined) session.willDueMs = nowMs + session.will.delaySeconds * 1000
    this.context.journal.headerChanged(session)
    if (session.willDueMs !== 0 && session.willDueMs <= nowMs) this.publishWill(session)
    this.arm(session)
  }

  /** When somebody was last connected with this client id; 0 where it has no session. `isKept`: only one that outlives its connection counts. */
  seenAtMs(clientId: string, isKept = false): number {
    const session = this.sessionsByClientId.get(clientId)
    return session === undefined || (isKept && session.expirySeconds === 0) ? 0 : seenAtMs(session)
  }

  /** The same of all. */
  seen(): ReadonlyArray<readonly [clientId: string, seenAtMs: number]> {
    return Array.from(this.values(), (session) => [session.clientId, seenAtMs(session)] as const)
  }

  /** A client has come to this node or another: decides about its will where the node that it was connected to is lost. */
  clientCame(clientId: string, startsNew: boolean): void {
    this.context.space.peers?.clientCame(clientId, startsNew)
  }

  /**
   * The client has come to another node. A session that does not outlive its connection ends, and with `startsNew` any; for one that stays
   * it is told when somebody was last connected to it, else 0.
   */
  leave(clientId: string, startsNew: boolean): number {
    const session = this.unlessDeleted(clientId)
    if (session === undefined) return 0
    if (session.client === undefined) this.deadline(session, this.context.nowMs())
    else if (startsNew || session.expirySeconds === 0) this.takeOver(session, startsNew)
    if (session.ended) return 0
    if (!startsNew) return seenAtMs(session)
    // The client of a restored session may have been in the other group for as long as the restore has taken.
    this.end(session, session.connectedAtMs === 0)
    return 0
  }

  /** The deadline of a session without a connection: `SessionContext.deadline` leads here. */
  deadline(session: Session, nowMs: number): void {
    if (session.client !== undefined || session.ended) return
    // The walk over the restored sessions may not have reached this one yet.
    const { untilMs } = this.restore
    if (session.connectedAtMs === 0 && untilMs !== undefined) this.beginExpiry(session, Math.max(untilMs, this.begunAtMs))
    this.followClock(session)
    const expiresAtMs = expiryOf(session, nowMs)
    const isDue = expiresAtMs <= nowMs
    if (isDue && expiresAtMs + postponedMs(session.disconnectedAtMs || nowMs) <= nowMs) {
      this.sessionsExpired++
      this.end(session)
      return
    }
    if (session.willDueMs !== 0 && session.willDueMs <= nowMs) this.publishWill(session)
    if (isDue) this.timers.set(session, nowMs + recheckPostponedMs)
    else this.arm(session, nowMs)
  }

  /** Lets deadlines come that have, in steps if they are many. Called a few times a second. */
  advance(nowMs: number): void {
    if (this.isExpiring || this.timers.nextMs > nowMs) return
    const shiftMs = this.clockShiftMs
    this.isExpiring = true
    // The deadlines may be those of wills.
    this.publishingCount++
    const step = () => {
      this.isExpiring = this.timers.advanceOne(nowMs + this.clockShiftMs - shiftMs)
      if (!this.isExpiring) this.published()
      return this.isExpiring
    }
    changeInSteps(this.context, step)
  }

  /** Visits all sessions, or only those that are not dormant: some at once, and the others in later turns of the event loop. */
  visitAll(visit: (session: Session) => void, done?: () => void, isAwakeOnly = false): void {
    this.context.slices.visit(isAwakeOnly ? this.sessionsByClientId.awake() : this.values(), visit, done)
  }

  /** Disconnects a client; answers whether there was one. */
  kick(
    clientId: string,
    reasonCode: number = ReasonCode.administrativeAction,
    text = "disconnected by an administrator"
  ): boolean {
    const client = this.sessionsByClientId.get(clientId)?.client
    client?.end(reasonCode, text)
    return client !== undefined
  }

  /** Drops what waits for a client; answers how many messages that were, undefined where there is no such session. */
  clear(clientId: string): number | undefined {
    const session = this.sessionsByClientId.get(clientId)
    return session && clearQueue(session)
  }

  /** The cluster went on without this node: see `Outages`. */
  endMissed(beforeMs: number, areWillsPublished: boolean | ((clientId: string, connection: number) => boolean)): void {
    const isWillPublished = typeof areWillsPublished === "boolean" ? () => areWillsPublished : areWillsPublished
    // The group must not save its sessions and leave before the published wills are cancelled.
    this.publishingCount++
    this.outages.add({ endedAtMs: beforeMs, isWillPublished }, () => this.published())
  }

  /** A client of another node has the filter to itself, and subscribed at the same time. */
  exclusiveLost(filter: string): void {
    loseExclusive(this.context.exclusiveByFilter.get(filter), filter)
  }

  /** Ends a session with everything it holds; answers whether there was one. */
  delete(clientId: string): boolean {
    const session = this.sessionsByClientId.get(clientId)
    if (session === undefined) return false
    this.kick(clientId, ReasonCode.administrativeAction, "session deleted by an administrator")
    if (!session.ended) this.end(session)
    return true
  }

  /** Ends the sessions that exist now, in steps. None of them can be resumed meanwhile. */
  deleteAll(): void {
    this.deletedIncarnation = this.lastIncarnation
    this.visitAll(({ clientId }) => void this.unlessDeleted(clientId))
  }

  private unlessDeleted(clientId: string): Session | undefined {
    const session = this.sessionsByClientId.get(clientId)
    if (session === undefined || session.incarnation > this.deletedIncarnation) return session
    this.delete(clientId)
    return undefined
  }

  list(offset = 0, limit = 1000): ReadonlyArray<SessionSummary> {
    return summariesOf(this.values(), offset, limit)
  }

  /** Sessions made from now on are told apart from this one, which may have ended: whatever the clock says. */
  passIncarnation(incarnation: number): void {
    this.lastIncarnation = Math.max(this.lastIncarnation, incarnation)
  }

  /** Puts back a session from before a restart: nobody is connected to it. */
  restored(session: Session): void {
    const nowMs = this.context.nowMs()
    this.passIncarnation(session.incarnation)
    this.sessionsByClientId.add(session)
    if (session.durable) this.persistent++
    session.willDueMs = willDueMsOf(session, nowMs)
    if (session.will !== undefined) this.tellWill(session)
    this.arm(session, nowMs)
  }

  /** Timers of restored sessions begin: called when all of them are there, so that their wills find their subscribers. */
  begin(): void {
    this.advance((this.begunAtMs = this.context.nowMs()))
    const hasSessions = this.size > 0 || this.sessionsByClientId.dormant !== undefined
    if (hasSessions) this.restore.visitWhenOver(this.context, this.sessionsByClientId, this.beginExpiry.bind(this))
  }

  private beginExpiry(session: Session, atMs: number): void {
    if (session.disconnectedAtMs !== 0 || session.client !== undefined) return
    this.followClock(session)
    session.disconnectedAtMs = atMs
    session.willDueMs ||= willDueMsOf(session, atMs)
    this.context.journal.headerChanged(session)
    this.arm(session)
  }

  /** Somebody has set the clock: sessions without a client, and their wills, have as much time left as before. */
  clockSet(byMs: number): void {
    this.clockShiftMs += byMs
    const done = () => void (this.begunAtMs = Math.min(this.begunAtMs, this.context.nowMs()))
    changeEach(this.context, this.values(), (session) => this.followClock(session), done)
  }

  private followClock(session: Session): void {
    const byMs = this.clockShiftMs - session.clockShiftMs
    if (byMs === 0 || session.client !== undefined) return
    session.clockShiftMs = this.clockShiftMs
    shiftTimes(session, byMs, { nowMs: this.context.nowMs(), begunAtMs: this.begunAtMs })
    this.context.journal.headerChanged(session)
    this.arm(session)
  }

  /** Calls back when no will is on its way. */
  whenWillsPublished(done: () => void): void {
    if (this.publishingCount === 0) done()
    else this.waiting.push(done)
  }

  private disconnect(session: Session): void {
    session.client = undefined
    this.connected--
    this.track(session)
  }

  private track(session: Session): void {
    if ((session.client ?? session.will) === undefined) this.active.delete(session)
    else this.active.add(session)
  }

  /** Follows every change of a will. Another node publishes it should this one be lost. */
  private tellWill(session: Session): void {
    this.track(session)
    this.context.space.peers?.setWill(session.clientId, keptWillOf(session))
  }

  /** The will of a session that ends with its connection has a record from the beginning: a crash of the broker is such an end. */
  private keepWill(session: Session): void {
    if (session.will === undefined) return
    session.willOrigin = willOriginOf(session.clientId, session.incarnation, session.connection)
    this.context.journal.willChanged(session.clientId, session.willOrigin, ownedBy(session, session.will))
  }

  private dropWill(session: Session): void {
    session.will = undefined
    this.tellWill(session)
    if (session.willOrigin !== undefined) this.context.journal.willChanged(session.clientId, session.willOrigin, undefined)
    session.willOrigin = undefined
  }

  private cancelWill(session: Session): void {
    this.dropWill(session)
    session.willDueMs = 0
    if (session.durable) this.context.journal.headerChanged(session)
    if (session.client === undefined && !session.ended) this.arm(session)
  }

  private takeOver(session: Session, startsNew: boolean): void {
    const client = session.client as SessionOutput
    const { will } = session
    // A delayed will is not for a client that is back already, unless its session ends now [MQTT-3.1.3-9].
    const keepWill = will !== undefined && (will.delaySeconds === 0 || startsNew || session.expirySeconds === 0)
    this.closed(session, client, "taken-over", keepWill)
    client.end(ReasonCode.sessionTakenOver, "another connection has taken over the session")
  }

  private end(session: Session, isWillOverdue?: boolean): void {
    const { client } = session
    if (client !== undefined) {
      this.disconnect(session)
      if (client.accepted) this.events.disconnected(session, "kicked")
      client.end(ReasonCode.administrativeAction, "the session has ended")
    }
    this.timers.clear(session)
    this.sessionsByClientId.delete(session.clientId)
    if (session.durable) this.persistent--
    session.end()
    if (session.durable) this.ending.add(session)
    if (session.will !== undefined) this.publishWill(session, isWillOverdue)
    this.reportEnd(session.clientId)
  }

  /** The owner of the client id must keep asking this group for as long as a crash could restore a session, or a will is on its way. */
  private reportEnd(clientId: string): void {
    if (this.sessionsByClientId.has(clientId) || this.ending.has(clientId) || this.pendingWills.has(clientId)) return
    this.onSession?.(clientId, false)
  }

  private arm(session: Session, nowMs = this.context.nowMs()): void {
    const willDueMs = session.willDueMs === 0 ? Number.POSITIVE_INFINITY : session.willDueMs
    const deadlineMs = Math.min(willDueMs, expiryOf(session, nowMs))
    if (deadlineMs === Number.POSITIVE_INFINITY) this.timers.clear(session)
    else this.timers.set(session, deadlineMs)
  }

  /** A will is no longer the session's, but its own: it outlives the session, and a restart. */
  private publishWill(session: Session, isOverdue = this.restore.isOverdue(session)): void {
    const { will, willOrigin, clientId } = session
    session.willDueMs = 0
    if (will === undefined) return
    if (this.outages.isWillPublished(session)) return this.cancelWill(session)
    // It was let in with the client, which may have lost that right since.
    if (this.context.mayPublish?.(session, will) === false) return this.cancelWill(session)
    session.will = undefined
    session.willOrigin = undefined
    this.tellWill(session)
    this.willsPublished++
    // QoS 0 has nothing to be sure of.
    const isKept = session.durable && will.qos > 0
    const origin = isKept ? willOriginOf(clientId, session.incarnation, session.connection) : willOrigin
    if (session.durable) this.context.journal.headerChanged(session)
    if (isKept && origin !== undefined) this.context.journal.willChanged(clientId, origin, ownedBy(session, will))
    const { address, connection, external, user } = session
    this.publish({ clientId, user, external, address }, will, origin, isOverdue, connection)
  }

  private publish(owner: SessionPublisher, will: Will, origin: string | undefined, isOverdue: boolean, connection?: number) {
    this.publishingCount++
    const [waitedMs, arrived] = [this.restore.waitOf(isOverdue), this.pendingWills.add(owner.clientId)]
    new WillPublication(this.context, owner, will, origin, () => this.published(), connection, waitedMs, arrived).publish()
  }

  private published(): void {
    if (--this.publishingCount === 0) for (const done of this.waiting.splice(0)) done()
  }

  /** A restart has found that the will of that connection was published. */
  willPublished({ clientId, incarnation, connection }: WillOrigin): void {
    const session = this.sessionsByClientId.get(clientId)
    if (session?.incarnation !== incarnation || session.connection !== connection || session.will === undefined) return
    session.will = undefined
    session.willDueMs = 0
    this.tellWill(session)
    this.context.journal.headerChanged(session)
  }

  /** Goes on with wills whose publishing a restart interrupted: called when all sessions are there. */
  resumeWills(willsByOrigin: Iterable<readonly [origin: string, will: StoredWill]>): void {
    for (const [origin, { owner, ...will }] of willsByOrigin) {
      const found = readWillOrigin(origin)
      if (found !== undefined) {
        this.passIncarnation(found.incarnation)
        this.willPublished(found)
      }
      const clientId = found?.clientId ?? ""
      // Its client may have lost that right while the broker was down.
      if (owner !== undefined && this.context.mayPublish?.({ ...owner, clientId, address: "" }, will) === false) {
        this.context.journal.willChanged(clientId, origin, undefined)
      } else {
        const publisher = { clientId, user: owner?.user, external: owner?.external, address: "" }
        this.publish(publisher, will, origin, true, found?.connection)
      }
    }
  }
}
