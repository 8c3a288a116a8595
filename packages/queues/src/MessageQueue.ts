/**
 * A classic or quorum queue: what enters, who gets it, and what becomes of it. It runs no effect, reads no clock of its own and knows no
 * disk: `Turns` says when, `LaneStore` keeps.
 *
 * | phase      | publishes                      | deliveries, expiry and limits | gets, purges and `whenSettled` |
 * | ---------- | ------------------------------ | ----------------------------- | ------------------------------ |
 * | `adopting` | enter, or wait if it is full   | none                          | wait for the end of the phase  |
 * | `serving`  | enter, or overflow             | in each turn                  | are answered                   |
 * | `removed`  | are confirmed and dropped      | none                          | are answered                   |
 *
 * In a turn of a serving queue, consumers get what they can take, late publishes enter, messages that are over the limits or expired leave,
 * and publishers are answered.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type * as Effect from "effect/Effect"
import type { QueueMessage } from "./messages/QueueMessage.js"
import { Consumers } from "./delivery/Consumers.js"
import { DeadLetters } from "./publishing/DeadLetters.js"
import type { DeathReason } from "./messages/Death.js"
import type { MessageFormats } from "./MessageFormats.js"
import { type Entry, entryState } from "./delivery/Entry.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { QueueMemory } from "./scheduling/QueueMemory.js"
import type {
  Adopted,
  Consumer,
  ConsumeOptions,
  Delivery,
  DeliveryClaim,
  GetCallback,
  PeekedMessage,
  Publisher,
  Queue,
  QueueCounts,
  QueueDeclaration,
  QueueHost,
  QueueTotals,
  Subscription
} from "./Queue.js"
import type { QueueSettings } from "./QueueSettings.js"
import type { QueueStorage } from "./QueueStorage.js"
import { QueueSubscription, type SubscriptionOwner } from "./delivery/QueueSubscription.js"
import { QueueTimer } from "./delivery/QueueTimer.js"
import { Receipts } from "./publishing/Receipts.js"
import { restMsOf, RestingEntries } from "./delivery/RestingEntries.js"
import type { Turns, TurnTaker } from "./scheduling/Turns.js"
import { Claims } from "./core/Claims.js"
import { Adoption } from "./lanes/Adoption.js"
import { answerRepeat, isFull } from "./lanes/admission.js"
import { cancelOverdue } from "./delivery/cancelOverdue.js"
import { Observers } from "./scheduling/Observers.js"
import { Lanes } from "./lanes/Lanes.js"
import { peekLanes } from "./lanes/peekLanes.js"

/** Bytes of messages without a store that consumers may hold before the queue waits for them. */
const heldBytesMax = 64 * 1024 * 1024

type Phase = "adopting" | "serving" | "removed"

interface Late {
  readonly message: QueueMessage
  readonly publisher: Publisher | undefined
  readonly tag: number
}

export class MessageQueue extends Lanes implements Queue, TurnTaker, SubscriptionOwner {
  readonly name: string
  readonly kind: QueueDeclaration["kind"]
  private readonly consumers: Consumers
  private readonly deadLetters: DeadLetters
  private readonly receipts = new Receipts()
  private readonly timer: QueueTimer
  /** Publishes that find the queue full and wait for whether consumers make room in this turn. */
  private readonly late = new Fifo<Late>()
  private readonly getting = new Fifo<{ readonly noAck: boolean; readonly callback: GetCallback }>()
  /** They count as held. */
  private readonly resting = new RestingEntries()
  private heldBytes = 0
  private isMarked = false
  private isRemoved = false
  private enteredCount = 0
  private deliveredCount = 0
  private redeliveredCount = 0
  private acknowledgedCount = 0
  private observers: Observers | undefined
  /** The state of the phase `adopting`. It is created on demand, and dropped by the first turn after that phase. */
  private adoption: Adoption | undefined
  private readonly claims = new Claims<QueueSubscription, Entry>()

  constructor(
    declaration: QueueDeclaration,
    private readonly host: QueueHost,
    private readonly turns: Turns,
    budget: QueueMemory,
    storage: QueueStorage,
    readonly formats: MessageFormats
  ) {
    super(declaration, budget, storage)
    this.name = declaration.name
    this.kind = declaration.kind
    this.consumers = new Consumers(this.settings.singleActiveConsumer, this.kind === "quorum")
    this.deadLetters = new DeadLetters(this, host, turns.time, turns.pressure)
    this.timer = new QueueTimer(turns.time, () => this.wake())
    this.timer.used(turns.now())
    for (const priority of storage.priorities) this.lane(priority)
    if (this.settings.expiresMs !== undefined || this.readyCount > 0) this.wake()
  }

  /** Asking starts the adoption of the shard group. If the answer is `adopting`, the queue is woken when that has changed. */
  private phase(): Phase {
    if (this.isRemoved) return "removed"
    return this.adoption?.isReading === true || this.turns.adoption?.allows(this, this.storage) === false ? "adopting" : "serving"
  }

  get mayLoad(): boolean {
    return this.adoption?.isReading !== true
  }

  get memoryBytes(): number {
    return this.lanes.reduce((sum, { windowBytes }) => sum + windowBytes, this.heldBytes)
  }

  counts(): QueueCounts {
    return {
      ready: this.readyCount + this.late.length,
      unacknowledged: this.claims.heldCount + this.resting.count,
      consumers: this.consumers.count,
      readyBytes: this.readyBytes
    }
  }

  totals(): QueueTotals {
    const { acknowledgedCount: acknowledged, deliveredCount: delivered, enteredCount, redeliveredCount } = this
    return { published: enteredCount, delivered, acknowledged, redelivered: redeliveredCount }
  }

  whenCurrent(callback: () => void): void {
    if (!this.isMarked && this.phase() !== "adopting" && !this.waitsForStore()) return callback()
    this.observers ??= new Observers(this.turns.time)
    this.observers.add(this.enteredCount + this.late.length, callback)
  }

  // What comes in

  publish(message: QueueMessage, sender: Publisher | undefined, tag: number): void {
    const publisher = this.receipts.recipientFor(sender)
    this.wake()
    if (this.isRemoved) this.receipts.add(publisher, tag, true)
    else if (this.isRepeat(message, publisher, tag)) return
    else if (this.late.length > 0 || this.refuses(message)) this.late.push({ message, publisher, tag })
    else this.enter(message, publisher, tag)
  }

  private refuses(message: QueueMessage): boolean {
    return isFull(this.settings, this.readyCount + this.deadLetters.keptCount, this.readyBytes, message)
  }

  private isRepeat(message: QueueMessage, publisher: Publisher | undefined, tag: number): boolean {
    return message.sourceId !== undefined && answerRepeat(this.laneOf(message.priority), message, this.receipts, publisher, tag)
  }

  private enter(message: QueueMessage, publisher: Publisher | undefined, tag: number): void {
    const lane = this.laneOf(message.priority)
    const mustStore = this.declaration.durable && (message.persistent || this.kind === "quorum")
    this.enteredCount++
    this.readyCount++
    this.readyBytes += message.bodySize
    const nowMs = this.timer.observe(this.turns.now())
    if (!lane.publish(message, mustStore, nowMs, publisher, tag)) this.receipts.add(publisher, tag, true)
  }

  wake(): void {
    if (this.isMarked) return
    this.isMarked = true
    this.turns.add(this)
  }

  takeTurn(nowMs: number): void {
    this.isMarked = false
    const wasBehind = this.deadLetters.isBehind && !this.isRemoved
    if (this.phase() === "adopting") return this.takeAdoptingTurn(nowMs, wasBehind)
    this.endAdoption()
    if (!this.isRemoved && this.host.isRestoring !== true) {
      this.endRests(nowMs)
      // Messages that wait only for the lease neither expire nor overflow.
      const isOffered = this.serve(nowMs)
      while (this.late.length > 0) this.admit(this.late.shift() as Late, nowMs)
      if (isOffered) this.keepWithinLimits(nowMs)
      this.endTurn(nowMs, isOffered, wasBehind)
      if (isOffered) this.lookAhead(nowMs)
    }
    this.receipts.send()
    if (this.observers?.isEmpty === false && !this.deadLetters.isBehind && !wasBehind)
      this.observers.notify(this.waitsForStore() ? this.enteredCount - this.readyCount : undefined)
  }

  /** No ready message leaves, because a consumer of the earlier owner may have it. */
  private takeAdoptingTurn(nowMs: number, wasBehind: boolean): void {
    if (this.host.isRestoring !== true) {
      this.endRests(nowMs)
      this.endTurn(nowMs, false, wasBehind)
    }
    this.receipts.send()
  }

  private endRests(nowMs: number): void {
    if (this.resting.count > 0) this.resting.takeDue(nowMs, (entry) => this.giveBack(entry))
  }

  private endTurn(nowMs: number, isOffered: boolean, wasBehind: boolean): void {
    for (const lane of this.lanes) lane.endTurn(isOffered)
    this.deadLetters.send(nowMs)
    if (wasBehind && !this.deadLetters.isBehind) this.wake()
  }

  /** The next message that can be given out. What has expired before it leaves. */
  private first(nowMs: number): Entry | undefined {
    for (let index = 0; index < this.lanes.length; index++) {
      const lane = this.lanes[index]
      for (let entry = lane.first(); entry !== undefined; entry = lane.first()) {
        if (!this.timer.hasExpired(entry, nowMs) || lane.isFresh(entry)) return entry
        if (!this.deadLetters.hasRoom()) return undefined
        this.bury(this.take(entry), "expired")
      }
      if (lane.isWaiting) return undefined
    }
    return undefined
  }

  private serve(nowMs: number): boolean {
    if (this.getting.length + this.consumers.count > 0 && !this.mayDeliver(this.getting.length > 0)) return false
    while (this.getting.length > 0) {
      const entry = this.first(nowMs)
      if (entry === undefined && this.readyCount > 0) return true
      const { noAck, callback } = this.getting.shift() as { noAck: boolean; callback: GetCallback }
      this.answer(entry, noAck, callback)
    }
    while (this.consumers.count > 0 && this.readyCount > 0 && this.heldBytes < heldBytesMax) {
      const entry = this.first(nowMs)
      if (entry === undefined) return true
      const subscription = this.consumers.next()
      if (subscription === undefined) return true
      this.take(entry)
      const message = this.asDelivered(entry)
      const isRedelivered = entry.deliveryCount > 0
      if (subscription.options.noAck) {
        this.settle(entry)
        subscription.consumer.deliver(message, isRedelivered, undefined)
        continue
      }
      this.hold(entry, subscription, nowMs)
      subscription.consumer.deliver(message, isRedelivered, entry)
      entry.deliveryCount++
    }
    return true
  }

  /** A former owner must not answer a get with "empty" either, because its successor may have messages. */
  private mayDeliver(isGet: boolean): boolean {
    return (this.readyCount === 0 && !isGet) || this.turns.lease?.allows(this) !== false
  }

  private asDelivered(entry: Entry): QueueMessage {
    this.deliveredCount++
    if (entry.deliveryCount > 0) this.redeliveredCount++
    const message = entry.message as QueueMessage
    return this.kind === "quorum" && entry.deliveryCount > 0 ? this.formats.redelivered(message, entry) : message
  }

  private hold(entry: Entry, subscription: QueueSubscription | undefined, nowMs: number): void {
    const timeoutMs = subscription && (subscription.options.timeoutMs ?? this.settings.consumerTimeoutMs)
    const isTimed = timeoutMs !== undefined && timeoutMs !== Number.POSITIVE_INFINITY
    this.claims.give(entry, subscription, isTimed ? nowMs + timeoutMs : undefined)
    if (subscription !== undefined) subscription.unsettled++
    // What is stored is read again if it comes back.
    if (entry.offset !== -1) entry.message = undefined
    else {
      entry.message = this.laneWith(entry).keep(entry.message as QueueMessage)
      this.heldBytes += this.budget.hold(entry.bodySize)
    }
  }

  private admit({ message, publisher, tag }: Late, nowMs: number): void {
    if (this.isRepeat(message, publisher, tag)) return
    if (!this.refuses(message)) {
      this.enter(message, publisher, tag)
      if (this.late.length > 0 || this.consumers.count > 0) this.serve(nowMs)
      return
    }
    if (this.settings.overflow === "reject-publish-dlx" && this.deadLetters.addMessage(message, "maxlen", publisher, tag)) return
    this.receipts.add(publisher, tag, false)
  }

  private keepWithinLimits(nowMs: number): void {
    const { overflow, lengthMax = Number.POSITIVE_INFINITY, lengthBytesMax = Number.POSITIVE_INFINITY } = this.settings
    if (overflow !== "drop-head" || this.deadLetters.isBehind) return
    while (this.readyCount > lengthMax || this.readyBytes > lengthBytesMax) {
      if (this.host.confirmsDeadLetters === true && !this.deadLetters.hasRoom()) return
      const before = this.readyCount
      const entry = this.first(nowMs)
      if (entry === undefined) return
      // Where some expired on the way there may be no need any more.
      if (this.readyCount === before) this.bury(this.take(entry), "maxlen")
    }
  }

  /** Says when the queue has to look again although nothing happens. */
  private lookAhead(nowMs: number): void {
    const head = this.first(nowMs)
    if (head !== undefined) this.timer.atExpiryOf(head, nowMs)
    const { dueMs: restedMs } = this.resting
    if (restedMs !== Number.POSITIVE_INFINITY) this.timer.at(restedMs, nowMs)
    if (this.claims.dueMs <= nowMs) cancelOverdue(this, this.claims, nowMs)
    this.timer.at(this.claims.dueMs, nowMs)
    if (this.consumers.count > 0) return
    const idleMsMax = this.declaration.autoDelete && this.timer.hadConsumer ? Number.NEGATIVE_INFINITY : this.settings.expiresMs
    if (idleMsMax !== undefined && this.timer.hasIdled(idleMsMax, nowMs)) this.host.ended(this)
  }

  // Consumers

  consume(consumer: Consumer, options: ConsumeOptions): Subscription | undefined {
    const { consumers } = this
    if (consumers.isExclusive || (options.exclusive && consumers.count > 0)) return undefined
    const subscription = new QueueSubscription(consumer, options, this)
    consumers.add(subscription)
    this.timer.consumerCame()
    if (this.isRemoved) this.turns.add({ takeTurn: () => subscription.isActive && consumer.cancelled("deleted") })
    this.wake()
    return subscription
  }

  left(subscription: QueueSubscription, isLost = false): void {
    if (!this.consumers.remove(subscription)) return
    this.timer.consumerLeft(this.turns.now(), isLost)
    this.wake()
  }

  adopt(
    claims: ReadonlyArray<DeliveryClaim>,
    active: Consumer | undefined,
    done: (results: ReadonlyArray<Adopted>) => void
  ): void {
    const subscriptions = new Map<Consumer | undefined, QueueSubscription>(this.consumers.all().map((one) => [one.consumer, one]))
    const activeSubscription = subscriptions.get(active)
    if (activeSubscription !== undefined) this.consumers.activate(activeSubscription)
    const hold = (entry: Entry, { consumer }: DeliveryClaim): void => {
      this.lost(1, entry.bodySize)
      this.hold(entry, subscriptions.get(consumer), this.turns.now())
    }
    this.adoption ??= new Adoption()
    this.adoption.read(this.lanes, claims, hold, (results) => {
      this.wake()
      done(results)
    })
  }

  private afterAdoption(request: () => void): void {
    if (this.phase() === "adopting") (this.adoption ??= new Adoption()).defer(request)
    else request()
  }

  private endAdoption(): void {
    const { adoption } = this
    this.adoption = undefined
    adoption?.end()
  }

  storeUnstored(delivery: Delivery): void {
    if (delivery.offset === -1 && !this.isRemoved) this.laneWith(delivery as Entry).storeUnstored()
  }

  get(noAck: boolean, callback: GetCallback): void {
    this.touch()
    const isNext = this.getting.length + this.late.length === 0 && this.phase() !== "adopting" && this.mayDeliver(true)
    const entry = isNext ? this.first(this.turns.now()) : undefined
    if (entry !== undefined || (isNext && this.readyCount === 0)) this.answer(entry, noAck, callback)
    else {
      this.getting.push({ noAck, callback })
      this.wake()
    }
  }

  peek(countMax: number, callback: (messages: ReadonlyArray<PeekedMessage>) => void): void {
    void peekLanes(this.lanes, countMax).then(callback)
  }

  private answer(entry: Entry | undefined, noAck: boolean, callback: GetCallback): void {
    if (entry === undefined) return callback(undefined, false, undefined, 0)
    this.take(entry)
    const message = this.asDelivered(entry)
    const isRedelivered = entry.deliveryCount > 0
    if (noAck) this.settle(entry)
    else this.hold(entry, undefined, this.turns.now())
    // The next message is at the head now, and may have expired: then it is not among those that are left.
    this.first(this.turns.now())
    this.wake()
    callback(message, isRedelivered, noAck ? undefined : entry, this.readyCount)
    entry.deliveryCount++
  }

  // What is done with deliveries

  ack(delivery: Delivery): void {
    const entry = delivery as Entry
    if (!this.takeBack(entry)) return
    this.acknowledgedCount++
    this.settle(entry)
  }

  reject(delivery: Delivery): void {
    const entry = delivery as Entry
    if (this.takeBack(entry)) this.bury(entry, "rejected")
  }

  release(delivery: Delivery, failed: boolean, isCounted = false): void {
    const entry = delivery as Entry
    if (!this.takeBack(entry)) return
    if (isCounted && !failed) entry.countedReleases++
    const failuresMax = (this.settings.deliveryLimit ?? Number.POSITIVE_INFINITY) - entry.countedReleases
    const isOverLimit = failed ? !this.claims.fail(entry, failuresMax) : isCounted && entry.failures > failuresMax
    if (isOverLimit) return this.bury(entry, "delivery_limit")
    if (failed && entry.offset !== -1) this.laneWith(entry).store?.failed(entry.offset, entry.failures)
    const restMs = restMsOf(this.settings, entry.failures, failed)
    if (restMs === 0) return this.giveBack(entry)
    entry.state = entryState.resting
    this.resting.add(entry, restMs, this.turns.now())
  }

  recall(delivery: Delivery): boolean {
    const entry = delivery as Entry
    if (!this.takeBack(entry)) return false
    const isOvertaken = !this.laneWith(entry).untake(entry) && entry.holder !== undefined
    if (!isOvertaken || entry.deliveryCount > 1) entry.deliveryCount--
    this.giveBack(entry)
    return true
  }

  /** Whoever held the entry no longer does; false where nobody did. */
  private takeBack(entry: Entry): boolean {
    if (this.isRemoved || !this.claims.takeBack(entry)) return false
    if (entry.message !== undefined) this.heldBytes += this.budget.hold(-entry.bodySize)
    if (entry.holder !== undefined) entry.holder.unsettled--
    this.wake()
    return true
  }

  /** The entry has left the queue for good. */
  settle(entry: Entry): void {
    if (entry.isDying) this.laneWith(entry).endDying(entry)
    entry.state = entryState.gone
    if (entry.offset !== -1) this.laneWith(entry).store?.settle(entry.offset, entry.bodySize)
  }

  private bury(entry: Entry, reason: DeathReason): void {
    if (this.settings.deadLetterExchange === undefined) return this.settle(entry)
    const lane = this.laneWith(entry)
    lane.beginDying(entry)
    this.deadLetters.add(entry, reason, lane.store?.name)
  }

  whenSettled(callback: (isDurable: boolean) => void): void {
    this.afterAdoption(() => this.storage.whenSettled(callback))
  }

  // The queue as a whole

  purge(): number {
    const count = this.readyCount
    for (const lane of this.lanes) lane.clear((entry) => this.settle(entry))
    this.lost(count, this.readyBytes)
    return count
  }

  purgeThen(callback: (count: number) => void): void {
    this.afterAdoption(() => callback(this.purge()))
  }

  touch(expectsConsumer?: boolean): void {
    this.timer.used(this.turns.now(), expectsConsumer)
  }

  spare(durationMs: number): void {
    this.timer.sparedUntilMs = this.turns.now() + durationMs
  }

  configure(settings: QueueSettings): void {
    this.settings = settings
    this.consumers.isSingle = settings.singleActiveConsumer
    if (settings.withholdsReceipts === true) this.receipts.withhold()
    else this.receipts.release("kept", this.turns)
    this.wake()
  }

  remove(): { readonly ready: number; readonly done: Effect.Effect<void, StorageError> } {
    const ready = this.readyCount
    this.isRemoved = true
    this.heldBytes += this.budget.hold(-this.heldBytes)
    this.receipts.release("deleted", this.turns)
    this.timer.stop()
    if (this.adoption !== undefined) this.wake()
    for (const lane of this.lanes) lane.clear(() => {})
    while (this.late.length > 0) {
      const { publisher, tag } = this.late.shift() as Late
      this.receipts.add(publisher, tag, true)
    }
    while (this.getting.length > 0) this.getting.shift()?.callback(undefined, false, undefined, 0)
    const subscriptions = this.consumers.all()
    this.turns.add({
      takeTurn: () => {
        this.deadLetters.abandon()
        for (const subscription of subscriptions) if (subscription.isActive) subscription.consumer.cancelled("deleted")
      }
    })
    this.lost(this.readyCount, this.readyBytes)
    return { ready, done: this.storage.remove }
  }
}
