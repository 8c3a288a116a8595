/**
 * The sessions of one tenant by client id: who takes over whom, which wills are due, which sessions expire.
 *
 * Invariants
 * - A client id has at most one session, and a session at most one connection.
 * - A session belongs to its user: another user who comes with the client id gets a new one, and the old one ends. What an anonymous
 *   client left goes on with whoever comes first: everybody could have come without a name too.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import type { Disconnect } from "@effectmq/schemas/admin/Sessions"
import { postponedMs, recheckPostponedMs } from "@effectmq/runtime/clock/NodeClock"
import { ReasonCode } from "../codec/ReasonCode.js"
import { clearQueue } from "./core/clearQueue.js"
import { type ClientEvents, type DisconnectReason, noClientEvents } from "./core/ClientEvents.js"
import { type PackedDisconnect, packDisconnect, unpackDisconnect } from "./core/PackedDisconnect.js"
import { Session } from "./core/Session.js"
import type { SessionContext, SessionOutput } from "./core/SessionPorts.js"
import { TimerHeap } from "./core/TimerHeap.js"
import { changeEach, changeInSteps } from "./changeInSteps.js"
import { EndingSessions } from "./EndingSessions.js"
import { loseExclusive } from "./loseExclusive.js"
import type { OpenRequest } from "./OpenRequest.js"
import { RestorePeriod } from "./RestorePeriod.js"
import { type SessionSummary, summariesOf } from "./SessionSummary.js"
import { SessionTable } from "./SessionTable.js"
import { sessionSet } from "./sessionSet.js"
import { expiryOf, seenAtMs, shiftTimes, willDueMsOf } from "./sessionTimes.js"
import { SessionWills, type WillOwners } from "./SessionWills.js"
import { WaitingMessages } from "./WaitingMessages.js"

export class SessionRegistry implements WillOwners {
  readonly sessionsByClientId = new SessionTable<Session>()
  /** The sessions that have a client or a will. Work on connections must not visit a million offline sessions. */
  readonly active = sessionSet()
  private readonly timers = new TimerHeap()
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
  /** Sessions that ended because their time was over, since start. */
  sessionsExpired = 0
  events: ClientEvents = noClientEvents
  /** Called when a session begins and when its end is durable, apart from those that are restored. */
  onSession: ((clientId: string, exists: boolean) => void) | undefined = undefined
  readonly ending: EndingSessions
  readonly wills: SessionWills

  constructor(
    private readonly context: SessionContext<Session>,
    private readonly restore = new RestorePeriod()
  ) {
    this.ending = new EndingSessions(context.space.time, (clientId) => this.reportEnd(clientId))
    this.wills = new SessionWills(context, restore, this)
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
    return this.context.space.log.lacksReaders ? Number.NaN : Math.max(0, this.context.counters.totals.queued)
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
    if (session !== undefined) session.lastDisconnect = this.packedDisconnectOf(session)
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
    else this.wills.store(session)
    return { session, present }
  }

  /** Gives a session that has no client its connection, and stores nothing. */
  connect(session: Session, client: SessionOutput, connectedAtMs: number): void {
    session.client = client
    this.wills.changed(session)
    session.willDueMs = 0
    session.disconnectedAtMs = 0
    session.connectedAtMs = connectedAtMs
    this.timers.clear(session)
    this.connected++
    this.context.account.connectionsChanged()
  }

  /** Its client has authenticated again, with other groups or roles. */
  renewed(session: Session, external: ExternalIdentity | undefined): void {
    session.external = external
    this.wills.changed(session)
    if (session.durable) this.context.journal.headerChanged(session)
    else this.wills.store(session)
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
    if (client.accepted) session.lastDisconnect = packDisconnect(nowMs, session.address, reason, client.endDetail)
    session.clockShiftMs = this.clockShiftMs
    if (expirySeconds !== undefined) session.expirySeconds = expirySeconds
    // [MQTT-3.14.4-3]; and where the CONNECT has not been accepted there was none yet [MQTT-3.1.2-8].
    if (!keepWill || !client.accepted) this.wills.drop(session)
    if (client.accepted) this.events.disconnected(session, reason)
    if (session.expirySeconds === 0) return this.end(session)
    if (session.will !== undefined) session.willDueMs = nowMs + session.will.delaySeconds * 1000
    this.context.journal.headerChanged(session)
    if (session.willDueMs !== 0 && session.willDueMs <= nowMs) this.wills.publish(session)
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
    if (session.willDueMs !== 0 && session.willDueMs <= nowMs) this.wills.publish(session)
    if (isDue) this.timers.set(session, nowMs + recheckPostponedMs)
    else this.arm(session, nowMs)
  }

  /** Lets deadlines come that have, in steps if they are many. Called a few times a second. */
  advance(nowMs: number): void {
    if (this.isExpiring || this.timers.nextMs > nowMs) return
    const shiftMs = this.clockShiftMs
    this.isExpiring = true
    // The deadlines may be those of wills.
    this.wills.publishingCount++
    const step = () => {
      this.isExpiring = this.timers.advanceOne(nowMs + this.clockShiftMs - shiftMs)
      if (!this.isExpiring) this.wills.finished()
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

  waitingFor(clientId: string): WaitingMessages | undefined {
    const session = this.sessionsByClientId.get(clientId)
    return session && new WaitingMessages(session)
  }

  lastDisconnectOf(clientId: string): Disconnect | undefined {
    const session = this.sessionsByClientId.get(clientId)
    const packed = session && this.packedDisconnectOf(session)
    return packed === undefined ? undefined : unpackDisconnect(packed)
  }

  /** A session that was restored as connected, and has no client, has lost it with its node. */
  private packedDisconnectOf({ address, client, disconnectedAtMs, lastDisconnect }: Session): PackedDisconnect | undefined {
    return client === undefined && disconnectedAtMs === 0
      ? packDisconnect(this.begunAtMs, address, "node-failure")
      : lastDisconnect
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
    if (session.will !== undefined) this.wills.changed(session)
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
    session.lastDisconnect = this.packedDisconnectOf(session)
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

  private disconnect(session: Session): void {
    session.client = undefined
    this.connected--
    this.context.account.connectionsChanged()
    this.track(session)
  }

  track(session: Session): void {
    if ((session.client ?? session.will) === undefined) this.active.delete(session)
    else this.active.add(session)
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
      session.lastDisconnect = packDisconnect(this.context.nowMs(), session.address, "kicked", "its session has ended")
      if (client.accepted) this.events.disconnected(session, "kicked")
      client.end(ReasonCode.administrativeAction, "the session has ended")
    }
    this.timers.clear(session)
    this.sessionsByClientId.delete(session.clientId)
    if (session.durable) this.persistent--
    session.end()
    if (session.durable) this.ending.add(session)
    if (session.will !== undefined) this.wills.publish(session, isWillOverdue)
    this.reportEnd(session.clientId)
  }

  /** The owner of the client id must keep asking this group for as long as a crash could restore a session, or a will is on its way. */
  reportEnd(clientId: string): void {
    if (this.sessionsByClientId.has(clientId) || this.ending.has(clientId) || this.wills.pending.has(clientId)) return
    this.onSession?.(clientId, false)
  }

  arm(session: Session, nowMs = this.context.nowMs()): void {
    const willDueMs = session.willDueMs === 0 ? Number.POSITIVE_INFINITY : session.willDueMs
    const deadlineMs = Math.min(willDueMs, expiryOf(session, nowMs))
    if (deadlineMs === Number.POSITIVE_INFINITY) this.timers.clear(session)
    else this.timers.set(session, deadlineMs)
  }
}
