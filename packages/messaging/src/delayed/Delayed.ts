/**
 * Messages that are published later: `$delayed/<seconds>/<topic>`, and those of delayed exchanges. Kept in the compacted topic
 * `__delayed` (key: id, no value once it is done), in memory as a heap by the time they are due.
 *
 * Invariants
 * - A delayed message is removed from the shard only after its publish was taken over. A crash between the two is found at the
 *   next start by its origin in the log. Where it is not there, nothing durable matched: then it may be published again, and at
 *   QoS 2 those who are connected get it only once its removal is durable.
 * - No message leaves the heap while one of the `jobs` is unfinished, so none overtakes a message that a job has yet to reach.
 * - A due message that may not be published stays here as blocked. It does not hold up later messages.
 * - No id is given twice, whatever the clock does: it names the place in the shard at which this process began.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { StateTable } from "@effectmq/eventsource/tables/StateTable"
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { toleranceMs } from "@effectmq/runtime/clock/Agreement"
import { isAtReserve } from "@effectmq/storage/shards/withinReserve"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { delayedExchangeTopic } from "@effectmq/schemas/ReservedTopics"
import { postponedMs, recheckPostponedMs } from "@effectmq/runtime/clock/NodeClock"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { DueQueue } from "../collections/DueQueue.js"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { blockedByAcl } from "./Blocked.js"
import { dueAllowanceOf } from "./dueAllowanceOf.js"
import { delayedCodec } from "./delayedCodec.js"
import { DoubtedMessages } from "./DoubtedMessages.js"
import { Firing } from "./Firing.js"
import { JobQueue } from "./JobQueue.js"
import { type Pause, PausedMessages } from "./PausedMessages.js"
import { WaitingMessage } from "./WaitingMessage.js"
import type { Message } from "../messages/Message.js"
import type { Acknowledger } from "../routing/Publish.js"
import { isNumberedId } from "../messages/sourceIdOfMessage.js"
import type { Time } from "@effectmq/runtime/clock/Time"

export interface DelayedLimits {
  /** Messages that may wait at one time. */
  readonly countMax: number
  /** The memory that it takes to keep all of them, including their topics and properties. */
  readonly bytesMax: number
}

/** Who published a message that waits, and when. */
export interface Scheduling {
  /** undefined: nobody in particular. */
  readonly user: string | undefined
  readonly external?: ExternalIdentity | undefined
  readonly receivedAtMs: number
}

export interface DelayedEntry {
  /** Unique in the tenant; also the origin of its publish. Where the message has an origin of its own: `d:` and that. */
  readonly id: string
  readonly dueMs: number
  readonly message: Message
  /** undefined where an older release has stored it. */
  readonly scheduling?: Scheduling | undefined
}

/** Throws `SyntaxError` for a stored message that the owner cannot read. The replay then skips its record. */
export type MessageCheck = (message: Message) => unknown

/** What the ids of delayed messages begin with. */
export const delayedPrefix = "d:"

/** Of messages that wait for a delayed exchange of AMQP. Clients cannot publish below `$`. */
export const exchangeTopic = delayedExchangeTopic

/** The publisher of what comes from an exchange. No client can have this id: it holds a null character [MQTT-1.5.4-2]. */
export const exchangePublisher = "\u0000amqp"

/** How long a publish that failed waits for its next try. */
const retryMs = 1000

/** Each blocked message makes all of them wait this much longer for their next try, so that many cost no more time than a thousand. */
const retryMsPerBlocked = 1
const reportBlockedEveryMs = 60_000

/** How often a pause checks whether the receivers have caught up. */
const pauseCheckMs = 10

/** How often a store that may publish nothing more checks whether other stores have made room. */
const roomCheckMs = 100

/** Of messages that are tried again by choice: how many at most, and their share of the limits. */
const retriedMax = 10_000
const retriedShare = 0.1

/** While the heap has more cancelled ids than this, each cancellation looks at `prunedCount` of its entries. */
const cancelledMax = 1024
const prunedCount = 4

/** Due messages that are published in one turn of the event loop, and messages that the jobs visit in one. */
const firedPerTurnMax = 1000
/** A publish under way can hold a fiber, a batch and a call to another node. */
const firingOverheadBytes = 8 * 1024

export class Delayed {
  private readonly entriesById = new LargeMap<string, WaitingMessage>()
  private sizeBytes = 0
  private overheadBytes = 0
  /** By id, the messages whose publish has failed. A retry publishes the same object, by which exchanges skip the queues that have it. */
  private readonly retried = new Map<string, Message>()
  private retriedBytes = 0
  private queue = new DueQueue<string>()
  /** Passes over what may be all messages. */
  private readonly jobs = new JobQueue("messaging.delayed")
  /** Messages that are due only by a clock that is in doubt. */
  private readonly postponed = new DueQueue<string>()
  /** The latest time at which a message was received, by the clock of that moment. */
  private latestReceivedMs = 0
  private readonly table: StateTable<WaitingMessage>
  private stopTimer: (() => void) | undefined
  /** What was given an id in an earlier life and is known today has moved the shard's end. */
  private readonly life: number
  private sequence = 0
  private publish: ((message: Message, acknowledger: Acknowledger) => void) | undefined
  private publishToExchange: typeof this.publish
  /** Fell due before their protocol had started. */
  private early: Array<DelayedEntry> = []
  /** Why each blocked message cannot be published. */
  private readonly causesByBlockedId = new LargeMap<string, StorageError>()
  /** Whether the publisher of a due message, or of another shard group's will, still has the right to publish it. */
  mayPublish: ((message: Message, scheduling: Scheduling, isWill?: boolean) => boolean) | undefined
  /** Is called when a message becomes blocked, at most once a minute. */
  onBlocked: ((entry: DelayedEntry, cause: string) => void) | undefined
  /** Due messages that were dropped: their exchange is gone, or they were blocked and had expired or had QoS 0. */
  droppedCount = 0
  private reportedBlockedAtMs = Number.NEGATIVE_INFINITY
  /** Brings this node's metadata up to date. Old metadata would make a new user or a new right look revoked. */
  catchUp: ((done: (isCurrent: boolean) => void) => void) | undefined
  /** Tells this store from those of other shard groups, which give the same ids. Without it, due messages get no source ids here. */
  groupId: number | undefined
  private readonly doubted: DoubtedMessages<DelayedEntry>
  /** While this is true, protocols refuse delayed messages from clients. `schedule` ignores it, because dead letters and retries must wait. */
  isHeapFull: () => boolean = () => false
  /** The owner sets it during a publish whose receivers are behind. The due messages that it affects stay here while it is congested. */
  pausedBy: Pause | undefined
  private readonly paused = new PausedMessages()
  /** The next check of the pause counts from here. If it counted from each `arm`, a steady stream of new messages would put it off forever. */
  private firedAtMs = 0

  private awaitsRoom = false

  private constructor(
    /** The due messages whose publish is under way. */
    private readonly firing: Allowance,
    private readonly shard: Shard,
    private readonly time: Time,
    /** May be replaced; what is over a bound that was lowered stays. */
    public limits: DelayedLimits,
    check: MessageCheck | undefined
  ) {
    this.life = shard.endOffset()
    this.doubted = new DoubtedMessages({
      time,
      isRunning: () => this.publish !== undefined,
      catchUp: (done) => this.catchUp?.(done),
      startJob: (job) => this.startJob(job),
      publish: (entry, isCurrent) => {
        if (this.entriesById.get(entry.id) === entry) this.publishDue(entry, isCurrent)
      }
    })
    this.table = new StateTable(shard, time, delayedCodec(check), {
      get: (id) => this.entriesById.get(id),
      set: (_id, entry) => {
        this.remember(entry)
        this.latestReceivedMs = Math.max(this.latestReceivedMs, entry.receivedAtMs ?? 0)
      },
      delete: (id) => this.forget(id)
    })
  }

  static open(
    shard: Shard,
    time: Time,
    limits: DelayedLimits,
    check?: MessageCheck
  ): Effect.Effect<Delayed, StorageError | OffsetOutOfRange> {
    return Effect.gen(function* () {
      const delayed = new Delayed(dueAllowanceOf(yield* MemoryBudget), shard, time, limits, check)
      yield* delayed.table.replay()
      yield* visitInSteps("messaging.delayed", delayed.entries(), ({ dueMs, id }) => delayed.queue.push(dueMs, id))
      return delayed
    })
  }

  /** Begins to publish what is due; `done` are the origins that the log already has. */
  start(publish: (message: Message, acknowledger: Acknowledger) => void, done: ReadonlySet<string>): void {
    for (const id of done) this.cancel(id)
    this.publish = publish
    this.resume()
  }

  /** Begins to publish what is due for exchanges, once they and their queues are there. */
  startExchanges(publish: (message: Message, acknowledger: Acknowledger) => void): void {
    this.publishToExchange = publish
    this.resume()
  }

  private resume(): void {
    this.startJob(this.requeueEarly())
  }

  private *requeueEarly(): Generator<void> {
    const { early } = this
    this.early = []
    for (const { dueMs, id } of early) yield this.queue.push(dueMs, id)
  }

  private startJob(job: Iterator<void>): void {
    this.jobs.add(job)
    this.jobs.run(firedPerTurnMax)
    this.arm()
  }

  stop(): void {
    this.stopTimer?.()
    this.stopTimer = undefined
    this.publish = undefined
    this.publishToExchange = undefined
    this.firing.release(this.firing.bytes)
  }

  get count(): number {
    return this.entriesById.size
  }

  get blockedCount(): number {
    return this.causesByBlockedId.size
  }

  /** Why the message is due and cannot be published. */
  blockedBy(id: string): string | undefined {
    return this.causesByBlockedId.get(id)?.message
  }

  get isIdle(): boolean {
    return this.count === 0 && this.table.isIdle
  }

  /** What those that wait cost to keep. */
  get bytes(): number {
    return this.sizeBytes + this.overheadBytes
  }

  /** Whether its disks have no room for publishers. `schedule` ignores that. */
  get isAtReserve(): boolean {
    return isAtReserve(this.shard)
  }

  has(id: string): boolean {
    return this.entriesById.has(id)
  }

  get(id: string): DelayedEntry | undefined {
    const entry = this.entriesById.get(id)
    return entry && plainOf(entry)
  }

  ids(): IterableIterator<string> {
    return this.entriesById.keys()
  }

  /** The ids of the messages that wait now, for a job with pauses. Only references are copied at once, which takes a tenth of the time. */
  snapshotIds(): Iterable<string> {
    return idsOf(this.entriesById.valueArray())
  }

  /** In no order. */
  entries(): IterableIterator<DelayedEntry> {
    return this.entriesById.values()
  }

  list(): ReadonlyArray<DelayedEntry> {
    return Array.from(this.entriesById.values(), plainOf).sort((a, b) => a.dueMs - b.dueMs)
  }

  /**
   * Keeps the message until it is due; the id, or undefined where the bound is reached (nobody is then told).
   *
   * @param succeeds the id of one that is being published and then goes: this one takes its room, so the bound does not refuse it
   */
  schedule(
    message: Message,
    dueMs: number,
    acknowledger: Acknowledger | undefined,
    token: number,
    user?: string,
    succeeds?: string,
    external?: ExternalIdentity
  ): string | undefined {
    const { bytesMax, countMax } = this.limits
    const isFull = this.entriesById.size >= countMax || this.bytes + message.sizeBytes > bytesMax
    if (isFull && (succeeds === undefined || !this.has(succeeds))) return undefined
    const id = `${delayedPrefix}${message.origin ?? `${this.life.toString(36)}:${(this.sequence++).toString(36)}`}`
    const scheduling = { user, external, receivedAtMs: message.publishedAtMs }
    const entry = new WaitingMessage(id, dueMs, message, scheduling, message.origin === undefined ? message.sourceId : undefined)
    if (!this.entriesById.has(id)) this.queue.push(dueMs, id)
    const done = (error: StorageError | undefined) => {
      // It is not there, and its publisher knows: it may send it again under another id.
      if (error !== undefined && this.entriesById.get(id) === entry) this.forget(id)
      acknowledger?.acknowledged(token, error, 0, -1, -1)
    }
    this.table.set(id, entry, done)
    this.arm()
    return id
  }

  /** Answers whether there was one; `done` is told what came of its removal. */
  cancel(id: string, done?: (error: StorageError | undefined) => void): boolean {
    if (!this.forget(id)) return false
    this.table.write({ key: id, value: undefined, atMs: 0, done })
    // Else the id would stay until it is due, which may be a year away.
    if (this.queue.size > this.count + cancelledMax) this.queue.prune((one) => this.entriesById.has(one), prunedCount)
    return true
  }

  /** Appends what has gathered in this tick. */
  flush(): void {
    this.table.flush()
  }

  private remember(entry: WaitingMessage): void {
    this.forget(entry.id)
    this.entriesById.set(entry.id, entry)
    this.sizeBytes += entry.sizeBytes
    this.overheadBytes += entry.overheadBytes
  }

  private forget(id: string): boolean {
    const entry = this.entriesById.get(id)
    if (entry === undefined) return false
    this.sizeBytes -= entry.sizeBytes
    this.overheadBytes -= entry.overheadBytes
    this.causesByBlockedId.delete(id)
    if (this.retried.delete(id)) this.retriedBytes -= entry.sizeBytes
    return this.entriesById.delete(id)
  }

  private arm(): void {
    this.stopTimer?.()
    this.stopTimer = undefined
    this.awaitsRoom = this.firing.isFull
    const dueMs = this.nextDueMs()
    const mayChange = this.postponed.size > 0 || (dueMs !== undefined && (postponedMs() > 0 || this.hasFutureStamps()))
    const recheckMs = !mayChange ? undefined : this.time.nowMs() + recheckPostponedMs
    const nextMs = recheckMs === undefined ? dueMs : Math.min(recheckMs, dueMs ?? recheckMs)
    if ((this.publish ?? this.publishToExchange) === undefined || nextMs === undefined) return
    this.stopTimer = this.time.after(nextMs - this.time.nowMs(), () => this.fire())
  }

  /** A publish has ended. For `Firing`. */
  fired(bytes: number): void {
    // A publish may end after the store has stopped.
    this.firing.release(Math.min(bytes, this.firing.bytes))
    if (this.awaitsRoom && !this.firing.isFull) this.arm()
  }

  private nextDueMs(): number | undefined {
    const nowMs = this.time.nowMs()
    if (this.awaitsRoom && this.jobs.isEmpty) return Math.min(this.firedAtMs, nowMs) + roomCheckMs
    const checkMs = this.pausedBy === undefined ? nowMs : Math.min(this.firedAtMs, nowMs) + pauseCheckMs
    if (!this.jobs.isEmpty) return checkMs
    const queuedMs = this.queue.nextMs()
    return this.paused.isEmpty ? queuedMs : Math.min(checkMs, queuedMs ?? checkMs)
  }

  private hasFutureStamps(): boolean {
    return this.latestReceivedMs > this.time.nowMs() + toleranceMs
  }

  /** A message that was received while the clock was far ahead would wait until that time comes. Its delay is counted again from now. */
  private *restartFutureDelays(nowMs: number): Generator<void> {
    const before = this.queue
    this.queue = new DueQueue()
    this.latestReceivedMs = nowMs
    for (const [queuedMs, id] of before.drain()) {
      const { dueMs = 0, receivedAtMs = 0 } = this.entriesById.get(id) ?? {}
      // A due time before the time of receipt was named by the publisher, and does not depend on the wrong clock.
      const isRight = receivedAtMs <= nowMs + toleranceMs || dueMs < receivedAtMs
      yield this.queue.push(isRight ? queuedMs : nowMs + (dueMs - receivedAtMs), id)
    }
  }

  private fire(): void {
    if (this.pausedBy?.isCongested() !== true) this.pausedBy = undefined
    const nowMs = this.time.nowMs()
    this.firedAtMs = nowMs
    if (this.jobs.isEmpty && this.hasFutureStamps()) this.jobs.add(this.restartFutureDelays(nowMs))
    // A job can publish, and does not ask the pause.
    if (this.pausedBy === undefined) this.jobs.run(firedPerTurnMax)
    const pop = () => this.postponed.pop(nowMs - postponedMs()) ?? this.queue.pop(nowMs)
    for (let count = 0; count < firedPerTurnMax && this.jobs.isEmpty && !this.firing.isFull; count++) {
      const { paused, pausedBy } = this
      const resumedId = pausedBy === undefined ? paused.shift() : undefined
      const id = resumedId ?? pop()
      if (id === undefined) break
      const entry = this.entriesById.get(id)
      if (entry === undefined) continue
      const waitMs = resumedId === undefined ? postponedMs(entry.receivedAtMs) : 0
      if (waitMs > 0 && entry.dueMs > nowMs - waitMs) this.postponed.push(entry.dueMs, id)
      else if (pausedBy === undefined || !paused.holds(id, entry.message, pausedBy))
        this.publishDue(entry, this.catchUp === undefined)
    }
    this.doubted.resolve()
    this.arm()
  }

  /** `isCurrent`: a refusal is final, because the metadata has caught up since the message was due. */
  private publishDue(entry: DelayedEntry, isCurrent: boolean): void {
    const { id, scheduling } = entry
    const message = this.retried.get(id) ?? entry.message
    const publish = message.topic === exchangeTopic ? this.publishToExchange : this.publish
    if (publish === undefined) return void this.early.push(entry)
    if (this.doubted.has(message.publisher)) return this.doubted.add(message.publisher, entry)
    // An exchange checks the rights of its publishers by itself.
    if (message.publisher !== exchangePublisher && scheduling !== undefined && this.mayPublish?.(message, scheduling) === false) {
      if (isCurrent || this.causesByBlockedId.has(id)) return this.block(entry, blockedByAcl)
      return this.doubted.add(message.publisher, entry)
    }
    if (this.groupId !== undefined && isNumberedId(id)) {
      // A restore brings numbers back, but not the times.
      const times = [scheduling?.receivedAtMs ?? 0, entry.dueMs].map(Math.floor)
      message.sourceId ??= sourceIdOf("delayed", this.groupId, id, ...times, message.topic, crc32c(message.payload))
    }
    const bytes = message.qos > 0 ? message.sizeBytes + firingOverheadBytes : 0
    this.firing.take(bytes)
    publish(message, new Firing(this, entry, message, bytes))
    // Nobody answers for QoS 0: it is taken over as it is published.
    if (message.qos === 0) this.cancel(id)
  }

  /** Whether a message that is due may stay for another try without crowding out those that are not due yet. */
  hasRoomToRetry({ origin = "", sizeBytes }: Message): boolean {
    if (this.retried.has(origin)) return true
    const { bytesMax, countMax } = this.limits
    return (
      this.retried.size < Math.min(retriedMax, countMax * retriedShare) &&
      this.retriedBytes + sizeBytes <= bytesMax * retriedShare
    )
  }

  /** Keeps a due message for a later try. A message of QoS 0, which nobody has acknowledged, and an expired one are dropped instead. */
  block(entry: DelayedEntry, cause: StorageError): void {
    const { id, message } = entry
    const nowMs = this.time.nowMs()
    if (!this.entriesById.has(id)) return
    if (message.qos === 0 || message.isExpired(nowMs)) return this.drop(id)
    if (!this.causesByBlockedId.has(id) && Math.abs(nowMs - this.reportedBlockedAtMs) >= reportBlockedEveryMs) {
      this.reportedBlockedAtMs = nowMs
      this.onBlocked?.(entry, cause.message)
    }
    this.causesByBlockedId.set(id, cause)
    this.queue.push(nowMs + retryMs + this.blockedCount * retryMsPerBlocked, id)
    this.arm()
  }

  private drop(id: string): void {
    if (this.cancel(id)) this.droppedCount++
  }

  /** The publish failed, or that it was done: it is tried again. */
  again(entry: DelayedEntry, message: Message = entry.message): void {
    const waiting = entry instanceof WaitingMessage ? entry : waitingOf(entry)
    this.remember(waiting)
    this.retried.set(entry.id, message)
    this.retriedBytes += waiting.sizeBytes
    this.queue.push(this.time.nowMs() + retryMs, entry.id)
    this.arm()
  }
}

function* idsOf(entries: Iterable<DelayedEntry>): Generator<string> {
  for (const { id } of entries) yield id
}

const plainOf = ({ dueMs, id, message, scheduling }: DelayedEntry): DelayedEntry => ({ id, dueMs, message, scheduling })

const waitingOf = ({ dueMs, id, message, scheduling }: DelayedEntry): WaitingMessage =>
  new WaitingMessage(id, dueMs, message, scheduling, message.sourceId)
