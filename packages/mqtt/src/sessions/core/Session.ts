/**
 * One client's session: its subscriptions, what is on the way to it (`Outbound`) and the QoS 2 identifiers it publishes under.
 *
 * A session is durable when it outlives its connection. Then QoS 1 and 2 messages reach it by way of the tenant's log, and what
 * must survive a restart is written through `SessionJournal`; what may only be sent once that is durable waits in `gates`.
 *
 * Invariants
 * - Whether a session is durable never changes.
 * - A gate opens after the write that holds everything marked before it, in the order of closing.
 * - Subscriptions here and in the tenant's space are the same, but for those at rest.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import { sessionBacklogOf } from "@effectmq/messaging/log/FeedBacklog"
import type { FeedReader } from "@effectmq/messaging/log/LogFeed"
import type { Message, QoS } from "@effectmq/messaging/messages/Message"
import type { LogHolder } from "@effectmq/messaging/log/MessageLog"
import type { RetainedRange } from "@effectmq/messaging/retained/RetainedReplay"
import type { SharedGroup } from "@effectmq/messaging/subscribers/SharedGroup"
import type {
  LogEntry,
  Match,
  MemberBacklog,
  MessageGroup,
  Subscriber,
  Subscription
} from "@effectmq/messaging/subscribers/Subscriber"
import type { ProtocolVersion, Will } from "../../codec/Packets.js"
import { Delivery, type Gate } from "./outbound/Delivery.js"
import { InboundQos2 } from "./InboundQos2.js"
import { type Kept, loggedFiltersOf, requestOf, sameAs, storedOf } from "./KeptSubscription.js"
import { Outbound } from "./outbound/Outbound.js"
import { bitOfCause, drop } from "./outbound/Outcomes.js"
import type { DropCounter, QueueLimit, Receiver } from "./outbound/Receiver.js"
import { Replay, type ReplayStart } from "./outbound/Replay.js"
import { returnWaiting } from "./outbound/returnWaiting.js"
import type { PackedDisconnect } from "./PackedDisconnect.js"
import { droppingMax, type SessionContext, type SessionOutput } from "./SessionPorts.js"
import { inflightOf, isOvertaken, positionsOf, replaysOf } from "./SessionProgress.js"
import type { SessionIdentity, StoredHeader, StoredProgress, StoredSubscription } from "./SessionRecords.js"
import { isExclusive, type SubscribeOptions, type SubscribeTarget } from "./SubscribeTarget.js"
import { type SmallMap, withEntry } from "./SmallMap.js"
import type { Timed } from "./TimerHeap.js"

/** Session Expiry Interval that never ends [MQTT5 3.1.2.11.2]. */
export const neverExpires = 0xffffffff

const noSince: ReadonlyArray<number> = []
const noGates: ReadonlyArray<Gate> = []

export class Session implements Subscriber, FeedReader<Match>, LogHolder, Receiver, Timed {
  readonly clientId: string
  readonly durable: boolean
  readonly incarnation: number
  readonly createdAtMs: number
  readonly crowdKey: number
  version: ProtocolVersion
  expirySeconds = 0
  /** 0 while connected. */
  disconnectedAtMs: number
  connectedAtMs: number
  user: string | undefined = undefined
  external: ExternalIdentity | undefined = undefined
  address = ""
  lastDisconnect: PackedDisconnect | undefined = undefined
  will: Will | undefined = undefined
  /** Names the record of a will that has one though its session is not stored. */
  willOrigin: string | undefined = undefined
  /** How many connections it has had. */
  connection = 0
  /** Wall-clock ms at which the will is due; 0: it is not pending. */
  willDueMs: number
  /** The sum of the clock's corrections that its times already follow. */
  clockShiftMs: number
  deadlineMs: number
  heapIndex = -1
  /** The connection that owns the session, also while its CONNACK waits; `outbound.output` once messages may flow. */
  client: SessionOutput | undefined = undefined
  ended = false
  /** Messages that did not reach the client, since the session or the broker began; those that the log told of; publishes refused. */
  droppedCount = 0
  droppedTold = 0
  refusedCount = 0
  untoldCauseBits = 0
  /** Number of the next message that a shared group gives it at QoS 2. */
  nextHandOut = 1
  /** The journal knows that the backlog has changed. */
  isBacklogMarked = false
  readonly outbound: Outbound
  private keptByFilter: SmallMap<Kept> | undefined
  private inboundUses: InboundQos2 | undefined
  private gates: Array<Gate> | undefined
  private moved = false
  /** Shared groups it is a member of. */
  private groups: Set<SharedGroup> | undefined
  /** A filter differs from what the client wrote (rewritten, exclusive), so that two texts may stand for one subscription. */
  private hasAliases = false
  private hasLostRights = false
  /** Retained messages of QoS 2 that are on their way to subscriptions, by filter as written. */
  private replaysByText: Map<string, Replay> | undefined

  constructor(
    identity: SessionIdentity,
    readonly context: SessionContext<Session>
  ) {
    this.clientId = identity.clientId
    this.version = identity.version
    this.incarnation = identity.incarnation
    this.createdAtMs = identity.createdAtMs
    this.durable = identity.durable
    // V8 reserves a field that is declared as 0 for small integers, and converts every session after the first time is stored in one.
    this.disconnectedAtMs = this.connectedAtMs = this.willDueMs = this.clockShiftMs = this.deadlineMs = 0
    this.crowdKey = context.space.routes.nextCrowdKey()
    this.outbound = new Outbound(this, context)
  }

  get online(): boolean {
    return this.outbound.output !== undefined
  }

  get announcesOnline(): boolean {
    return true
  }

  get capacity(): number {
    return this.outbound.capacity
  }

  mayRead(topic: string): boolean {
    return this.outbound.mayRead(topic)
  }

  deliver(message: Message, match: Match, wasReturned = false): void {
    // Its subscriptions may still be about to leave.
    if (!this.ended && !this.isRevoked(message, match)) this.outbound.deliver(message, match, wasReturned)
  }

  dropExpired(message: Message, { qos }: Match): void {
    if (this.online) drop(this.context, this, message, Math.min(qos, message.qos) as QoS, "expired")
  }

  deliverLogged(entry: LogEntry, match: Match): void {
    if (match.group !== undefined) this.outbound.accept(entry, match)
    else if (!this.isRevoked(entry.message, match)) {
      const { feed } = this.outbound
      feed?.offer(entry, match)
      if (!this.isBacklogMarked && feed?.isCurrent === false) this.markBacklog()
    }
  }

  private markBacklog(): void {
    if (this.isBacklogMarked) return
    this.isBacklogMarked = true
    this.context.journal.backlogChanged(this)
  }

  /** A match is found at the publish. While the message waits, the client can return and lose the right to that subscription. */
  private isRevoked({ topic }: Message, { group }: Match): boolean {
    return this.hasLostRights && group === undefined && !this.context.space.routes.isSubscribed(this, topic)
  }

  accept(entry: LogEntry, match: Match): void {
    if (this.outbound.cancelled?.delete(entry.source, entry.offset) === true) this.progressMoved()
    else this.outbound.accept(entry, match)
  }

  waitingChanged(by: number): void {
    this.context.counters.totals.queued += by
  }

  get readsAgain(): boolean {
    return this.outbound.feed?.isAboard === true
  }

  logPosition(source: number): number {
    return this.outbound.feed?.position(source) ?? Number.POSITIVE_INFINITY
  }

  lost(count: number, reason: "retention" | "offline-max"): void {
    this.drop(reason === "retention" ? "droppedLost" : "droppedOffline", count)
    // The stored count must not include these messages once the log is trimmed, or the offline limit would drop as many again.
    if (reason === "offline-max") this.progressMoved()
  }

  drop(counter: DropCounter, count = 1, limit?: QueueLimit): void {
    this.context.counters[counter] += count
    this.droppedCount += count
    this.untoldCauseBits |= bitOfCause(limit ?? counter)
    if (this.context.dropping.size < droppingMax) this.context.dropping.add(this)
  }

  lowestHeld(source: number): number {
    return this.outbound.lowestHeld(source)
  }

  onDeadline(nowMs: number): void {
    this.context.deadline(this, nowMs)
  }

  // --- connections

  /** Whether it is of another user than this one (undefined: nobody in particular), who must get nothing of it. */
  belongsToAnother(user: string | undefined): boolean {
    return this.user !== undefined && this.user !== user
  }

  /** Messages may flow: what was not acknowledged is sent again. CONNACK is written before. */
  attach(output: SessionOutput, receiveMaximum: number): void {
    if (this.context.space.log.hasTailIndex) this.outbound.feed?.narrowTail(loggedFiltersOf(this.subscriptions))
    this.outbound.attach(output, Math.min(receiveMaximum, this.context.options.inflightMax))
    this.context.space.pumpGroups(this.groups ?? [], this)
  }

  detach(): void {
    this.outbound.detach()
    // The backlog of a connected client is stored with fewer gaps.
    if ((this.outbound.feed?.gapCount ?? 0) > 0) this.markBacklog()
    this.context.space.pumpGroups(this.groups ?? [], this)
  }

  /** The connection has room again. */
  drained(): void {
    this.roomAgain()
  }

  /** An acknowledgement made room. */
  roomAgain(): void {
    this.outbound.pump()
    if (this.groups !== undefined) for (const group of this.groups) group.progressed(this)
  }

  backlogOf(group: MessageGroup): MemberBacklog | undefined {
    return this.outbound.queue?.backlogOf(group, this.context.options)
  }

  returnWaiting(group: MessageGroup, countMax: number, beforeMs: number): number {
    return returnWaiting(this.outbound, group, countMax, beforeMs)
  }

  // --- subscriptions

  get subscriptionCount(): number {
    return this.keptByFilter?.size ?? 0
  }

  get subscriptions(): ReadonlyMap<string, Readonly<Kept>> {
    return this.keptByFilter ?? new Map()
  }

  isSubscribed(text: string): boolean {
    return this.keptByFilter?.has(text) ?? false
  }

  /**
   * Adds or replaces a subscription [MQTT-3.8.4-3]. The answer starts its retained messages, to be called behind SUBACK;
   * undefined where there are none to send.
   */
  subscribe(target: SubscribeTarget, options: SubscribeOptions): ReplayStart | undefined {
    const { space } = this.context
    const before = this.keptByFilter?.get(target.text)
    // A replaced subscription loses nothing that waits [MQTT-3.8.4-4].
    const since = before?.subscription.since ?? (this.durable || target.group !== undefined ? undefined : noSince)
    const { subscription } = space.subscribe(this, requestOf(target, options, since))
    const kept = this.keep(target, subscription, options.retainHandling)
    before?.left?.()
    // [MQTT-3.3.1-9], [MQTT-3.3.1-10], [MQTT-3.3.1-11]; never for shared subscriptions [MQTT5 4.8.2].
    const wanted =
      target.group === undefined && options.retainHandling !== 2 && !(options.retainHandling === 1 && before !== undefined)
    this.dropReplay(target.text)
    const mayMatch = wanted && (space.peers?.retained !== undefined || space.retained.matchesAny(target.filter))
    const replay = mayMatch ? this.replayOf(target, options, undefined) : undefined
    kept.replay = this.durable && subscription.qos > 0 && replay !== undefined
    if (this.durable) this.context.journal.subscriptionChanged(this, target.text)
    if (replay === undefined) return undefined
    const start = () => void (this.keptByFilter?.get(target.text) === kept && this.outbound.replay(replay))
    return Object.assign(start, { wait: (ready: () => void) => replay.wait(ready) })
  }

  /** The retained messages of a subscription; those of QoS 2 to a durable session so that a restart can go on with them. */
  private replayOf(
    { filter, text }: SubscribeTarget,
    { qos, subscriptionId }: { readonly qos: QoS; readonly subscriptionId: number | undefined },
    range: RetainedRange | undefined
  ): Replay {
    const isExact = this.durable && qos === 2
    const entries = Replay.cursorOf(this.context.space, filter, isExact, range)
    const replay = new Replay(entries, qos, subscriptionId === undefined ? undefined : [subscriptionId], text)
    if (isExact) {
      this.replaysByText ??= new Map()
      this.replaysByText.set(text, replay)
    }
    return replay
  }

  private dropReplay(text: string): void {
    this.outbound.dropReplays(text)
    this.replaysByText?.delete(text)
  }

  /** Whether another session, of whatever node, has the filter to itself: `$exclusive/`. */
  exclusivelyTaken({ filter, text }: SubscribeTarget): boolean {
    const { exclusiveByFilter, space } = this.context
    const holder = exclusiveByFilter.get(filter)
    return isExclusive(text) && (holder === undefined ? space.peers?.isExclusive(filter) === true : holder !== this)
  }

  private keep(target: SubscribeTarget, subscription: Subscription, retainHandling: 0 | 1 | 2): Kept {
    const group = target.group === undefined ? undefined : this.context.space.group(target.filter, target.group)
    const kept: Kept = { subscription, group, retainHandling, replay: false, isResting: false, left: undefined }
    this.keptByFilter = withEntry(this.keptByFilter, target.text, kept)
    if (isExclusive(target.text)) this.context.exclusiveByFilter.set(target.filter, this)
    if (target.text !== (target.group === undefined ? target.filter : `$share/${target.group}/${target.filter}`)) {
      this.hasAliases = true
    }
    if (group !== undefined) {
      this.groups ??= new Set()
      this.groups.add(group)
    } else if (this.durable && this.outbound.feed === undefined) this.makeFeed(subscription.since)
    return kept
  }

  private makeFeed(positions: ReadonlyArray<number>): void {
    const { space } = this.context
    this.outbound.feed = space.createFeed(this, positions)
    // A session that is rebuilt during a broadcast is never offered that message.
    if (positions.some((_, source) => space.log.routed(source) > space.log.dispatched(source))) this.markBacklog()
    if (this.online) this.outbound.feed.attach()
  }

  /** `kept` is no longer in the table. Answers whether another text stands for the same subscription and takes its place. */
  private leave(text: string, kept: Kept): boolean {
    const { filter } = kept.subscription
    const group = kept.group?.name
    if (isExclusive(text)) this.context.exclusiveByFilter.delete(filter)
    const other = this.hasAliases ? sameAs(kept, this.subscriptions) : undefined
    if (other === undefined) {
      if (this.durable && kept.group !== undefined) kept.left = this.context.space.leavingGroup(kept.group)
      this.context.space.unsubscribe(this, filter, group)
      return false
    }
    const [otherText, { subscription }] = other
    this.context.space.subscribe(this, { ...subscription, group })
    if (isExclusive(otherText)) this.context.exclusiveByFilter.set(filter, this)
    return true
  }

  /** Answers whether there was such a subscription. */
  unsubscribe(text: string): boolean {
    const kept = this.keptByFilter?.get(text)
    if (kept === undefined) return false
    this.keptByFilter?.delete(text)
    if (!kept.isResting) this.stop(text, kept)
    if (kept.left !== undefined) this.afterWrite(kept.left)
    if (this.durable) this.context.journal.subscriptionChanged(this, text)
    return true
  }

  /** The client gets nothing by the subscription, until `wake`. It stays stored, and a restart takes it for one like the others. */
  rest(text: string): void {
    const kept = this.keptByFilter?.get(text)
    if (kept === undefined || kept.isResting) return
    this.hasLostRights = true
    // What one client has to itself others may have meanwhile.
    if (isExclusive(text)) return void this.unsubscribe(text)
    kept.isResting = true
    this.stop(text, kept)
  }

  /** As if the client had just subscribed. */
  wake(text: string): void {
    const kept = this.keptByFilter?.get(text)
    if (kept?.isResting !== true) return
    const { subscription, group, retainHandling } = kept
    this.subscribe({ text, filter: subscription.filter, group: group?.name }, { ...subscription, retainHandling })?.()
  }

  /** Nothing comes by the subscription any more. */
  private stop(text: string, kept: Kept): void {
    const replaced = this.leave(text, kept)
    if (kept.group !== undefined && !replaced) {
      this.groups?.delete(kept.group)
      this.outbound.leaveGroup(kept.group)
    }
    this.dropReplay(text)
  }

  /** All retained messages of a subscription were handed over. */
  replayed(text: string): void {
    const kept = this.keptByFilter?.get(text)
    if (kept === undefined || !kept.replay) return
    kept.replay = false
    this.replaysByText?.delete(text)
    this.context.journal.subscriptionChanged(this, text)
  }

  // --- QoS 2 from the client

  get inbound(): InboundQos2 {
    return (this.inboundUses ??= new InboundQos2(this.context.counters.unreleased))
  }

  get inboundCount(): number {
    return this.inboundUses?.size ?? 0
  }

  // --- durability

  /** The delivery goes on, or the function is called, once everything marked until now is durable. */
  whenDurable(gate: Gate): void {
    ;(this.gates ??= []).push(gate)
    this.context.journal.progressChanged(this)
  }

  /** The same where header or subscriptions have been marked already. */
  afterWrite(gate: () => void): void {
    ;(this.gates ??= []).push(gate)
  }

  progressMoved(): void {
    if (this.moved) return
    this.moved = true
    this.context.journal.progressMoved(this)
  }

  /** The journal takes the session's newest state now: what waits for this write. */
  takeGates(): ReadonlyArray<Gate> {
    const { gates = noGates } = this
    this.gates = undefined
    return gates
  }

  /** The write that they waited for has failed: the next holds what it held. */
  putBackGates(gates: ReadonlyArray<Gate>): void {
    this.gates = [...gates, ...(this.gates ?? noGates)]
  }

  openGates(gates: ReadonlyArray<Gate>): void {
    for (const gate of gates) gate instanceof Delivery ? this.outbound.durable(gate) : gate()
  }

  /** Nothing of the session can be written for now: its client is told, what waits goes on waiting. */
  storageFailed(message: string): void {
    this.client?.end(0x83, message)
  }

  observeLatency(topic: string, latencyMs: number): void {
    this.context.observeLatency(this, topic, latencyMs)
  }

  /** Ends the session for good. Its will is the registry's business. */
  end(): void {
    this.ended = true
    this.outbound.end()
    if (this.durable) this.context.journal.ended(this, [...(this.keptByFilter?.keys() ?? [])])
    this.gates = undefined
    this.inboundUses?.end()
    this.leaveAll()
  }

  /** Groups and exclusive filters, which others may want, at once; the rest may take its time, because nothing is delivered. */
  private leaveAll(): void {
    const { context, keptByFilter } = this
    if (keptByFilter === undefined) return
    this.keptByFilter = undefined
    const filters: Array<string> = []
    for (const [text, { subscription, group, left }] of keptByFilter) {
      if (isExclusive(text)) context.exclusiveByFilter.delete(subscription.filter)
      if (group === undefined) {
        filters.push(subscription.filter)
        continue
      }
      if (this.durable) this.afterWrite(left ?? context.space.leavingGroup(group))
      context.space.unsubscribe(this, subscription.filter, group.name)
    }
    context.slices.run({
      step: () => {
        const filter = filters.pop()
        if (filter !== undefined) context.space.unsubscribe(this, filter, undefined)
        return filters.length > 0
      }
    })
  }

  // --- as stored

  header(): StoredHeader {
    const { version, incarnation, expirySeconds, createdAtMs, disconnectedAtMs, user, external, will, connection } = this
    const { lastDisconnect } = this
    const address = disconnectedAtMs === 0 ? this.address : undefined
    return {
      version,
      incarnation,
      expirySeconds,
      createdAtMs,
      disconnectedAtMs,
      user,
      external,
      will,
      connection,
      lastDisconnect,
      address
    }
  }

  storedSubscription(text: string): StoredSubscription | undefined {
    const kept = this.keptByFilter?.get(text)
    return kept && storedOf(text, kept)
  }

  /** The newest progress; from now on `progressMoved` says when there is newer. */
  progress(): StoredProgress {
    this.moved = false
    const { outbound, nextHandOut, inboundUses, replaysByText, context } = this
    const cancelled = outbound.cancelled?.stored()
    const backlog = context.journal.storesBacklogs
      ? outbound.feed && sessionBacklogOf(outbound.feed, context.space.log)
      : undefined
    return {
      ...(cancelled && { cancelled }),
      ...(backlog && { backlog }),
      positions: positionsOf(outbound, context.space.log.sourceCount),
      ...(isOvertaken(outbound, context.space.log) && { isOvertaken: true }),
      nextUse: inboundUses?.nextUse ?? 1,
      uses: inboundUses === undefined ? [] : [...inboundUses.values()],
      nextHandOut,
      inflight: inflightOf(outbound),
      replays: replaysByText === undefined ? [] : replaysOf(replaysByText)
    }
  }

  /** Takes up what was stored, before the client returns. `deliveries` in the order of `progress().inflight`. */
  restore(
    header: StoredHeader,
    subscriptions: Iterable<readonly [SubscribeTarget, StoredSubscription]>,
    progress: StoredProgress | undefined
  ): void {
    this.expirySeconds = header.expirySeconds
    this.disconnectedAtMs = header.disconnectedAtMs
    this.user = header.user
    this.external = header.external
    this.will = header.will
    this.connection = header.connection
    this.lastDisconnect = header.lastDisconnect
    this.address = header.address ?? ""
    const { space } = this.context
    this.nextHandOut = progress?.nextHandOut ?? 1
    if (progress !== undefined && progress.positions.length > 0) this.makeFeed(progress.positions)
    this.outbound.feed?.restore(progress?.backlog)
    progress?.cancelled?.forEach((offsets, source) => {
      for (const offset of offsets) this.outbound.cancel(source, offset)
    })
    if (progress !== undefined && (progress.nextUse > 1 || progress.uses.length > 0)) {
      this.inbound.restore(progress.nextUse, progress.uses)
    }
    for (const [target, stored] of subscriptions) {
      const { subscription } = space.subscribe(this, requestOf(target, stored, stored.since))
      const kept = this.keep(target, subscription, stored.retainHandling)
      kept.replay = stored.replay
      if (!stored.replay) continue
      const range = progress?.replays.find(({ filter }) => filter === target.text)
      this.outbound.replay(this.replayOf(target, stored, range))
    }
  }
}
