/**
 * A shared subscription: each message goes to one of the members [MQTT5 4.8.2].
 *
 * Invariants
 * - A group is durable once one of its members is: QoS 1 and 2 messages then come from the log through its `feed`, and are
 *   *outstanding* until a member settled them. What is released by a member that left goes to another before anything newer.
 * - A message that has *begun* to go to a member at QoS 2 goes to nobody else [MQTT-4.8.2-4], [MQTT-4.8.2-5]; it leaves when the
 *   journal says that a restart knows that. Only a member whose session ends may give it back, before it has left.
 * - Messages that another shard group has transferred take their place in the backlog by their age, within the limits of `EarlyEntries`.
 * - QoS 0 messages, and all messages of a group that is not durable, are given to a connected member at once, or to the `overflow`.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Message, QoS } from "../messages/Message.js"
import type { LogEntry, Match, MessageGroup, Subscriber, Subscription } from "./Subscriber.js"
import { type GroupPlace, type GroupSnapshot, type Holder, nobody } from "./GroupSnapshot.js"
import { OffsetLedger } from "@effectmq/queues/core/OffsetLedger"
import { matchOf } from "./Match.js"
import { Returned } from "@effectmq/queues/core/Returned"
import { topicHash } from "../topics/core/topicHash.js"
import { EarlyEntries } from "./EarlyEntries.js"
import { GroupMembers } from "./GroupMembers.js"

export type SharedStrategy = "round-robin" | "random" | "sticky" | "hash-client" | "hash-topic" | "local"

/** Keeps what a durable group has begun to give at QoS 2; see `GroupStore`. */
export interface HandOutJournal {
  /** The message is the holder's from now on (undefined: nobody's again); `durable` is called when a restart would know it. */
  handedOut(group: SharedGroup, source: number, offset: number, holder: Holder | undefined, durable?: () => void): void
}

/** The log that its messages come from. */
export interface GroupLog {
  readonly sourceCount: number
  fetch(source: number, offset: number, callback: (message: Message | undefined) => void): void
}

/** Gives it what the log has for it. */
export interface GroupFeed {
  readonly isAboard: boolean
  /** The group has been given everything that has committed. */
  readonly isCurrent?: boolean
  readonly waitingCount?: number
  readonly oldestAtMs?: number
  /** The next message of a source, as it has committed. */
  offer(entry: LogEntry, group: SharedGroup): void
  /** Everything before it has been given. */
  safePosition(source: number): number
  pump(): void
  close(): void
}

/** Takes the messages that the members in this shard group cannot take. */
export interface Overflow {
  /** How many logged messages it takes now. */
  readonly capacity: number
  /** False if it is certain that `capacity` is 0. */
  readonly mayTransfer: boolean
  /** The members are connected, but have had no capacity for a while. */
  readonly isBusy: boolean
  /** See `ToldGroup`. */
  readonly waitMs: number | undefined
  /** It is taking messages from a member's queue for a receiver that it has chosen. */
  readonly isShedding: boolean
  /** It is still finding out which messages it had transferred before a restart. */
  readonly isResolving: boolean
  /** The logged messages that it cannot transfer, and that wait for a member here. */
  readonly waitingCount: number
  /** It settles or releases the message later. */
  transfer(entry: LogEntry): void
  resolve(places: ReadonlyArray<GroupPlace>): void
  /** For a message that is in no log. Returns false if it is dropped. */
  passOn(message: Message): boolean
  /** For a message that could not be logged. If the outcome is unknown, a restart may find it in the log. */
  rescue(message: Message, isOutcomeUnknown: boolean): void
  /** The member was given a message beyond its capacity. */
  overfilled(member: Subscriber): void
  progressed(member: Subscriber): void
  left(member: Subscriber): void
  /** The backlog or the members' capacity may have changed. */
  look(): void
}

/** A snapshot lists the messages that were settled ahead of the feed. From this number on, transfers wait in the order of the log. */
const aheadMax = 4096

export class SharedGroup implements MessageGroup {
  private readonly members = new GroupMembers()
  /** By source. */
  private readonly ledgers: ReadonlyArray<OffsetLedger>
  /** By source: what is outstanding and waits for a member. */
  private readonly returned: ReadonlyArray<Returned<LogEntry>>
  private early: EarlyEntries | undefined
  /** Outstanding messages that are being read from the log: newer ones wait for them. */
  private fetchingCount = 0
  /**
   * By source and offset: who has begun to get what is outstanding; after a restart also what the feed will come by that has been
   * begun or done.
   */
  private readonly begun: ReadonlyArray<Map<number, Holder>>
  /** The positions in the last snapshot, unless that had places. */
  private idlePositions: ReadonlyArray<number> | undefined
  private readonly earliest: Array<number>
  private next = 0
  private sticky: Subscriber | undefined
  /** Set by the tenant's space while the group is durable. */
  feed: GroupFeed | undefined
  /** True from when a durable member joins until the last member leaves. */
  durable = false
  /** The highest QoS granted to a member. Without members it is 2, because those of other shard groups may have any. */
  qos: QoS = 0
  overflow: Overflow | undefined
  /** Messages for its feed whose append has not committed yet. */
  uncommittedCount = 0

  constructor(
    readonly name: string,
    readonly filter: string,
    public strategy: SharedStrategy,
    private readonly random: () => number,
    private readonly log: GroupLog,
    private readonly journal: HandOutJournal
  ) {
    this.ledgers = Array.from({ length: log.sourceCount }, () => new OffsetLedger())
    this.returned = this.ledgers.map(() => new Returned(({ offset }) => offset))
    this.begun = Array.from({ length: log.sourceCount }, () => new Map())
    this.earliest = this.ledgers.map(() => Number.POSITIVE_INFINITY)
  }

  get size(): number {
    return this.members.matches.length
  }

  get online(): boolean {
    return this.onlineCount > 0
  }

  get onlineCount(): number {
    return this.members.onlineCount
  }

  /** How many logged messages it takes now. It may take more than that. */
  get capacity(): number {
    const { overflow } = this
    if (this.fetchingCount > 0 || overflow?.isResolving === true) return 0
    return this.memberCapacity || (overflow?.capacity ?? 0)
  }

  /** The capacity of the next member that has any. */
  get memberCapacity(): number {
    const index = this.members.find(this.next)
    return index === -1 ? 0 : this.members.matches[index].subscriber.capacity
  }

  get isBusy(): boolean {
    return this.overflow?.isBusy === true
  }

  get waitMs(): number | undefined {
    return this.overflow?.waitMs
  }

  /** When the oldest logged message that waits in memory was published. Infinite if there is none. */
  get oldestLoggedAtMs(): number {
    let oldest = Math.min(this.feed?.oldestAtMs ?? Number.POSITIVE_INFINITY, this.early?.oldestAtMs ?? Number.POSITIVE_INFINITY)
    for (const returned of this.returned) oldest = Math.min(oldest, returned.peek()?.message.publishedAtMs ?? oldest)
    return oldest
  }

  /** The logged messages that wait for a member, as far as they have been counted. */
  get waitingCount(): number {
    const elsewhere = (this.feed?.waitingCount ?? 0) + (this.early?.waitingCount ?? 0) + (this.overflow?.waitingCount ?? 0)
    return this.returned.reduce((count, { length }) => count + length, elsewhere)
  }

  get hasLoggedBacklog(): boolean {
    if (this.feed === undefined) return false
    return this.feed.isCurrent === false || (this.early?.waitingCount ?? 0) > 0 || this.returned.some(({ length }) => length > 0)
  }

  /** The logged messages that it has given out and that are not settled. A snapshot lists each of them. */
  get outstandingCount(): number {
    return this.ledgers.reduce((count, { outstandingCount }) => count + outstandingCount, 0)
  }

  /** Whether every message for it has been settled. */
  get isDrained(): boolean {
    const isBusy = this.uncommittedCount > 0 || this.hasLoggedBacklog || this.overflow?.isResolving === true
    return !isBusy && this.ledgers.every(({ outstandingCount }) => outstandingCount === 0)
  }

  get clientIds(): ReadonlyArray<string> {
    return this.members.matches.map(({ subscriber }) => subscriber.clientId)
  }

  /** Earliest offset by source that a durable member has joined for: where a restored group begins of which nothing was stored. */
  get since(): ReadonlyArray<number> {
    return [...this.earliest]
  }

  /** Looks again at what its members come to: one joined or left. */
  refresh(): void {
    this.durable ||= this.members.hasDurable
    this.qos = this.size === 0 ? 2 : this.members.highestQos
  }

  /** Adds a member or replaces its subscription; answers whether it was one. */
  join(subscriber: Subscriber, subscription: Subscription): boolean {
    const { earliest } = this
    for (let source = 0; subscriber.durable && source < earliest.length; source++)
      earliest[source] = Math.min(earliest[source], subscription.since[source] ?? 0)
    return this.members.set(matchOf(subscriber, subscription, this))
  }

  /** Answers whether it was a member. What it holds it releases itself. */
  leave(subscriber: Subscriber): boolean {
    if (this.sticky === subscriber) this.sticky = undefined
    this.overflow?.left(subscriber)
    const wasMember = this.members.delete(subscriber)
    if (this.size === 0) this.refresh()
    return wasMember
  }

  /** See `Subscriber.announcesOnline`. */
  onlineChanged(subscriber: Subscriber): void {
    this.members.onlineChanged(subscriber)
  }

  /** Gives a message that is not in the log to one member; false where nobody is connected. */
  dispatch(message: Message, wasReturned = false): boolean {
    const member = this.pick(message)
    if (member === undefined) return false
    const { subscriber } = member
    if (subscriber.capacity === 0) this.overflow?.overfilled(subscriber)
    subscriber.deliver(message, member, wasReturned)
    return true
  }

  /** Gives a message from the queue of one member to another. */
  redeliver(message: Message, member: Subscriber): void {
    const index = this.members.indexOf(member)
    if (index === undefined || !member.online) this.overflow?.rescue(message, false)
    else member.deliver(message, this.members.matches[index], true)
  }

  /** The member has made room for another message. */
  progressed(member: Subscriber): void {
    this.overflow?.progressed(member)
    this.pump()
  }

  /** A message that was counted in `uncommittedCount` has committed. */
  committed(entry: LogEntry, isTransfer = false): void {
    this.uncommittedCount--
    if (isTransfer && this.mayTakeEarly(entry)) {
      this.ledgers[entry.source]?.hold(entry.offset)
      this.early ??= new EarlyEntries(this.ledgers.length)
      this.early.add(entry)
      return this.pump()
    }
    this.feed?.offer(entry, this)
    this.overflow?.look()
  }

  private mayTakeEarly({ offset, source }: LogEntry): boolean {
    if (!this.online || !this.hasLoggedBacklog || this.early?.isFull === true) return false
    return this.begun[source].size < aheadMax && offset >= (this.feed?.safePosition(source) ?? Number.POSITIVE_INFINITY)
  }

  /** A message that was counted in `uncommittedCount` is not in the log. `unrepeated` is given if it may not be sent again. */
  notCommitted(unrepeated?: { readonly error: StorageError | undefined; readonly message: Message }): void {
    this.uncommittedCount--
    if (unrepeated !== undefined) this.overflow?.rescue(unrepeated.message, unrepeated.error?.isOutcomeUnknown === true)
    this.overflow?.look()
  }

  /** Takes the next message of the feed. */
  accept(entry: LogEntry): void {
    const { source, offset } = entry
    if (this.early?.has(source, offset) !== true && !this.passes(source, offset)) this.give(entry)
  }

  /** Gives a logged message to one member with capacity, or else to the overflow; it is outstanding until settled. */
  private give(entry: LogEntry): void {
    const { overflow } = this
    this.ledgers[entry.source]?.hold(entry.offset)
    if (overflow?.mayTransfer === true && this.memberCapacity === 0) return overflow.transfer(entry)
    const member = this.pick(entry.message)
    if (member === undefined) this.giveBack(entry)
    else member.subscriber.deliverLogged(entry, member)
  }

  /** Whether the message was begun before a restart: the feed comes by it once. */
  private passes(source: number, offset: number): boolean {
    const begun = this.begun[source]
    if (begun === undefined || begun.size === 0 || !begun.has(offset)) return false
    if (!this.isClaimed(source, offset)) begun.delete(offset)
    return true
  }

  /** A member begins to get the message at QoS 2; `durable` is called when it may leave. */
  begin(source: number, offset: number, holder: Holder, durable: () => void): void {
    this.begun[source]?.set(offset, holder)
    this.journal.handedOut(this, source, offset, holder, durable)
  }

  /** A member has acknowledged the message, or its session has ended when it had begun. */
  settle(source: number, offset: number): void {
    if (this.isClaimed(source, offset)) this.ledgers[source]?.settle(offset)
    const begun = this.begun[source]
    if (this.early?.settle(source, offset) === true) {
      // The feed must pass it, also after a restart.
      if (!begun.has(offset)) begun.set(offset, nobody)
      if (this.early.isSettled) this.early = undefined
    }
    if (begun !== undefined && begun.size > 0 && offset < (this.feed?.safePosition(source) ?? Number.POSITIVE_INFINITY)) {
      begun.delete(offset)
    }
    this.pump()
  }

  /** A member left without having acknowledged the message: it goes to another, before newer ones. */
  release(source: number, offset: number, message?: Message): void {
    if (!this.isClaimed(source, offset)) return
    if (this.begun[source]?.delete(offset) === true) this.journal.handedOut(this, source, offset, undefined)
    if (message === undefined) {
      this.recover([{ source, offset }])
      return
    }
    this.giveBack({ message, source, offset })
    this.pump()
  }

  private giveBack(entry: LogEntry): void {
    const returned = this.returned[entry.source]
    if (returned?.has(entry.offset) === false) returned.giveBack(entry)
  }

  /** The same for a message that is not in the log; false where there is nobody left to take it. */
  releaseLive(message: Message): boolean {
    const { overflow } = this
    return (overflow?.isShedding !== true && this.dispatch(message, true)) || overflow?.passOn(message) === true
  }

  /** A hand-out from before a restart has not happened, so the message is given out again. */
  takeBack(source: number, offset: number): void {
    if (this.isClaimed(source, offset)) this.release(source, offset)
    else this.begun[source]?.delete(offset)
  }

  /** A restored session holds the message in flight: it is outstanding there. */
  claim(source: number, offset: number, holder: Holder): void {
    this.ledgers[source]?.hold(offset)
    this.begun[source]?.set(offset, holder)
  }

  /** A moved session holds the message in flight at QoS 1, so a crash would give it to another member. */
  keepOutstanding(source: number, offset: number): void {
    this.ledgers[source]?.hold(offset)
  }

  isClaimed(source: number, offset: number): boolean {
    return this.ledgers[source]?.isOutstanding(offset) === true
  }

  /** The feed will come by a message that was done before a restart. */
  pass(source: number, offset: number, holder: Holder): void {
    this.begun[source]?.set(offset, holder)
  }

  /** Reads messages that nobody holds any more from the log, and gives them out. */
  recover(places: ReadonlyArray<{ readonly source: number; readonly offset: number }>): void {
    this.fetchingCount += places.length
    for (const { source, offset } of places) {
      this.ledgers[source]?.hold(offset)
      this.log.fetch(source, offset, (message) => {
        this.fetchingCount--
        if (message === undefined) return this.settle(source, offset)
        this.giveBack({ message, source, offset })
        this.pump()
      })
    }
  }

  /** The lowest offset of the log that the group still needs. */
  lowestHeld(source: number): number {
    const unread = this.feed?.safePosition(source) ?? Number.POSITIVE_INFINITY
    const ledger = this.ledgers[source]
    return ledger === undefined || ledger.outstandingCount === 0 ? unread : Math.min(unread, ledger.lowest)
  }

  /** What a restart must know. */
  snapshot(feed: GroupFeed): GroupSnapshot {
    const places: Array<GroupPlace> = []
    this.ledgers.forEach((ledger, source) => {
      const begun = this.begun[source] as Map<number, Holder>
      for (const offset of ledger.outstanding()) places.push({ source, offset, holder: begun.get(offset) })
      const position = feed.safePosition(source)
      for (const [offset, holder] of begun) {
        if (ledger.isOutstanding(offset)) continue
        if (offset >= position) places.push({ source, offset, holder })
        // The feed has passed it without it: it is no longer in the log.
        else begun.delete(offset)
      }
    })
    const positions = this.ledgers.map((_, source) => feed.safePosition(source))
    this.idlePositions = places.length === 0 ? positions : undefined
    return { positions, places }
  }

  /** True only if another snapshot would equal the last one. */
  get isUnchanged(): boolean {
    const { begun, feed, idlePositions, ledgers } = this
    if (idlePositions === undefined || feed === undefined) return false
    for (let source = 0; source < ledgers.length; source++) {
      if (feed.safePosition(source) !== idlePositions[source]) return false
      if (ledgers[source].outstandingCount > 0 || begun[source].size > 0) return false
    }
    return true
  }

  /** Takes up what was returned, then goes on with the feed. */
  pump(): void {
    for (const returned of this.returned) {
      while (returned.length > 0 && this.capacity > 0) this.give(returned.shift() as LogEntry)
    }
    if (this.early !== undefined) this.pumpEarly()
    this.feed?.pump()
    if (this.early !== undefined) this.pumpEarly()
    this.overflow?.look()
  }

  /** Gives out the transferred messages that are not newer than the next one of the feed. */
  private pumpEarly(): void {
    const { early, feed } = this
    while (early !== undefined && early.oldestAtMs <= (feed?.oldestAtMs ?? Number.POSITIVE_INFINITY) && this.capacity > 0) {
      const entry = early.shift()
      if (entry === undefined) return
      this.give(entry)
    }
  }

  private pick(message: Message): Match | undefined {
    const { matches } = this.members
    if (matches.length === 0) return undefined
    const index = this.members.find(this.firstChoice(message, matches.length))
    if (index === -1) return undefined
    const member = matches[index]
    this.next = index + 1
    this.sticky = member.subscriber
    return member
  }

  private firstChoice(message: Message, count: number): number {
    switch (this.strategy) {
      case "round-robin":
      case "local":
        return this.next % count
      case "random":
        return Math.floor(this.random() * count)
      case "sticky":
        return (this.sticky && this.members.indexOf(this.sticky)) ?? Math.floor(this.random() * count)
      case "hash-client":
        return topicHash(message.publisher) % count
      case "hash-topic":
        return topicHash(message.topic) % count
    }
  }
}
