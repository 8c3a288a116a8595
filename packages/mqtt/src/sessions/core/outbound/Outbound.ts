/**
 * The way of messages from the broker to one client: QoS 0, 1 and 2, within the client's receive maximum, in order.
 *
 * Sources of messages, in the order in which they are served when there is room: those to be sent again after a reconnect, the
 * queue of live messages, retained messages of new subscriptions, the feed from the log.
 *
 * Invariants
 * - At most `window` PUBLISH packets of QoS 1 and 2 are out on this connection without PUBACK or PUBCOMP [MQTT-3.3.4-7].
 * - The queue holds at most `queueMax` messages and about `queueBytesMax`; past it one is dropped, by the rule of `queueDrop`.
 * - Once `inflightBytesMax` are in flight, nothing more is sent until something is acknowledged; sooner where all clients together
 *   hold too much (`Inflight`).
 * - In a durable session, PUBLISH of QoS 2 and every PUBREL leave only after the progress that says so is durable. PUBLISH of QoS 2
 *   from a durable shared group leaves only after the group's hand-out is.
 * - Messages of one QoS leave in the order in which they came [MQTT-4.6.0-6]; those sent again in the order of the first time.
 * - Once a subscription has been allowed only in part, the client's rights are asked for each message that no shared group gives.
 * - Tables and queues are made when they are first needed.
 */
import type { LogFeed } from "@effectmq/messaging/log/LogFeed"
import type { Message, QoS } from "@effectmq/messaging/messages/Message"
import { wereAllReached } from "@effectmq/messaging/messages/spellings"
import type { RetainedEntry } from "@effectmq/messaging/retained/RetainedEntry"
import type { SlicedWork } from "@effectmq/messaging/scheduling/Slices"
import type { LogEntry, Match, MessageGroup } from "@effectmq/messaging/subscribers/Subscriber"
import { Delivery, handOutGate, notStored, progressGate, release, retainedSource, wasSent } from "./Delivery.js"
import { CancelledMessages } from "./CancelledMessages.js"
import { DeliveryQueue } from "./DeliveryQueue.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { HistorySubscriptions } from "../HistorySubscriptions.js"
import { Inflight } from "./Inflight.js"
import { drop, write } from "./Outcomes.js"
import type { Receiver } from "./Receiver.js"
import type { Replay } from "./Replay.js"
import type { DeliveryContext, SessionOutput } from "../SessionPorts.js"
import { loadedMessageOf, reload } from "./UnloadedMessage.js"

/** What came of a PUBREC or PUBCOMP. */
export type AckResult = "done" | "unknown" | "protocol-error"

const lower = (a: QoS, b: QoS): QoS => (a < b ? a : b)

const filtersToCheck = ({ earlierTopics }: Message, { filters, group }: Match): Delivery["filters"] =>
  earlierTopics === undefined || group !== undefined ? undefined : filters

export class Outbound implements SlicedWork {
  output: SessionOutput | undefined = undefined
  /** The feed from the log, in a durable session. */
  feed: LogFeed<Match> | undefined = undefined
  cancelled: CancelledMessages | undefined = undefined
  histories: HistorySubscriptions | undefined = undefined
  /** It stays set, because messages may still wait for a subscription that has ended. */
  checksEachMessage = false
  private window = 0
  /** PUBLISH packets out on this connection. */
  private counted = 0
  private sequence = 0
  inflight: Inflight | undefined
  private resends: Fifo<Delivery> | undefined
  queue: DeliveryQueue | undefined
  private replays: Fifo<Replay> | undefined
  private pumping = false

  constructor(
    private readonly session: Receiver,
    private readonly context: DeliveryContext
  ) {}

  get inflightCount(): number {
    return this.inflight?.size ?? 0
  }

  get queuedCount(): number {
    // After a restart, the feed may not have counted the cancelled messages yet.
    return (this.queue?.size ?? 0) + Math.max(0, (this.feed?.waitingCount ?? 0) - (this.cancelled?.count() ?? 0))
  }

  get replaying(): boolean {
    return (this.replays?.size ?? 0) > 0
  }

  get capacity(): number {
    if (!this.hasRoom()) return 0
    return Math.max(0, this.window - (this.inflight?.size ?? 0) - (this.queue?.size ?? 0))
  }

  // --- messages come in

  deliver(message: Message, match: Match, wasReturned = false): void {
    if (this.withholds(message, match.group)) return
    const qos = lower(message.qos, match.qos)
    // RETAIN as published only where the subscription asks for it [MQTT-3.3.1-12], [MQTT-3.3.1-13].
    const retain = message.retain && match.retainAsPublished
    if (qos === 0) {
      const { output } = this
      if (output === undefined) return
      if (output.saturated) drop(this.context, this.session, message, 0, "qos0_msg")
      else write(this.context, this.session, output, message, 0, 0, false, retain, match.subscriptionIds)
      return
    }
    this.take(
      new Delivery(message, qos, retain, match.subscriptionIds, match.group, notStored, -1, filtersToCheck(message, match)),
      wasReturned
    )
  }

  /** From the log by way of a shared group or the feed, which look at `capacity` first. */
  accept(entry: LogEntry, match: Match): void {
    const { message, source, offset } = entry
    const retain = message.retain && match.retainAsPublished
    this.take(
      new Delivery(
        message,
        lower(message.qos, match.qos),
        retain,
        match.subscriptionIds,
        match.group,
        source,
        offset,
        filtersToCheck(message, match)
      )
    )
  }

  replay(replay: Replay): void {
    this.replays ??= new Fifo()
    this.replays.push(replay)
    this.pump()
  }

  /** The rights of an offline client are unknown. It keeps every spelling of a message, and `send` leaves out the repeats. */
  mayRead(topic: string): boolean {
    const { output } = this
    return output?.mayReceive !== undefined && (!this.checksEachMessage || output.mayReceive(topic))
  }

  private withholds(message: Message, group: MessageGroup | undefined): boolean {
    return this.checksEachMessage && group === undefined && this.output?.mayReceive?.(message.topic) === false
  }

  private take(delivery: Delivery, wasReturned = false): void {
    if (this.capacity > 0) this.send(delivery)
    else this.enqueue(delivery, wasReturned)
  }

  private enqueue(delivery: Delivery, wasReturned: boolean): void {
    const queue = (this.queue ??= new DeliveryQueue(this.context.waiting, this.context.counters.totals))
    while (queue.isFull(this.context.options)) {
      const limit = queue.reachedLimit(this.context.options)
      const dropped = this.context.options.queueDrop === "newest" ? delivery : queue.shift()
      drop(this.context, this.session, dropped.message, dropped.qos, "queue_full", limit)
      this.settle(dropped)
      if (dropped === delivery) return
    }
    if (wasReturned) queue.insertByAge(delivery)
    else queue.push(delivery)
  }

  /** Takes out of the queue what `leaves`; the rest keeps its order. */
  takeFromQueue(leaves: (delivery: Delivery) => boolean, countMax = Number.POSITIVE_INFINITY): Array<Delivery> {
    const taken = this.queue?.takeOut(leaves, countMax) ?? []
    if (this.queue?.size === 0) this.queue = undefined
    return taken
  }

  // --- messages go out

  /** Sends what there is room for; called whenever there may be room. */
  pump(): void {
    const { queue, feed, resends, replays, histories } = this
    if ((queue ?? feed ?? resends ?? replays ?? histories) === undefined) return
    if (this.output === undefined || this.pumping) return
    this.pumping = true
    this.pumpResends()
    this.pumpQueue()
    if (this.replays !== undefined && this.hasRoom()) this.context.slices.run(this)
    histories?.pump()
    this.pumping = false
    if (this.feed !== undefined && this.capacity > 0) this.feed.pump()
  }

  private pumpResends(): void {
    const { resends } = this
    if (resends === undefined) return
    while (resends.size > 0 && this.counted < this.window && this.output?.saturated === false) {
      const delivery = resends.peek() as Delivery
      // It may have been settled or released since.
      const isDue = delivery.state === "unsent" && this.isInFlight(delivery)
      if (isDue && reload(this.context.space, delivery, this, this.session)) return
      resends.shift()
      if (isDue) this.transmit(delivery)
    }
    if (resends.size === 0) this.resends = undefined
  }

  private pumpQueue(): void {
    const { queue } = this
    if (queue === undefined) return
    while (queue.size > 0 && this.hasRoom()) this.send(queue.shift())
    if (queue.size === 0) this.queue = undefined
  }

  /** Sends one retained message. The replays of all clients take turns. */
  step(): boolean {
    const { replays } = this
    if (replays === undefined || !this.hasRoom()) return false
    const replay = replays.peek() as Replay
    const entry = replay.take()
    if (entry === undefined && replay.wait(() => this.pump())) return false
    if (entry !== undefined) {
      this.sendRetained(entry, replay)
    } else if (replay.done) {
      replays.shift()
      if (replays.size === 0) this.replays = undefined
      this.session.replayed(replay.filter)
    }
    return this.replays !== undefined && this.hasRoom()
  }

  private hasRoom(): boolean {
    if (this.output === undefined || this.output.saturated || this.output.isMoving === true) return false
    if (this.inflight === undefined) return true
    return this.resends === undefined && this.inflight.size < this.window && !this.inflight.isFull(this.context.options)
  }

  private sendRetained(entry: RetainedEntry, replay: Replay): void {
    const { message } = entry
    if (this.withholds(message, undefined)) return
    const qos = lower(message.qos, replay.qos)
    if (qos > 0) {
      // Its offset is what names it after a restart.
      if (entry.offset < 0) this.context.space.retained.flush()
      this.send(new Delivery(message, qos, true, replay.subscriptionIds, undefined, retainedSource, entry.offset))
    } else {
      write(this.context, this.session, this.output as SessionOutput, message, 0, 0, false, true, replay.subscriptionIds)
      message.cache = undefined
    }
  }

  /** Gives a packet identifier and sends, or waits for the identifier to be durable. */
  private send(delivery: Delivery): void {
    const message = delivery.message as Message
    const isRepeat = delivery.filters !== undefined && wereAllReached(message, delivery.filters, this)
    if (isRepeat || this.withholds(message, delivery.group)) {
      if (this.session.durable) this.session.progressMoved()
      return
    }
    if (message.expiresAtMs !== 0 && message.isExpired(this.context.nowMs())) {
      // [MQTT-3.3.2-5]
      drop(this.context, this.session, message, delivery.qos, "expired")
      this.settle(delivery)
      return
    }
    if (delivery.qos === 0) {
      // A logged message whose subscription became QoS 0 while it waited.
      const { retain, subscriptionIds } = delivery
      write(this.context, this.session, this.output as SessionOutput, message, 0, 0, false, retain, subscriptionIds)
      this.settle(delivery)
      return
    }
    this.inflight ??= new Inflight(
      this.context.waiting,
      this.output !== undefined,
      this.context.counters.totals,
      this.context.space.log.budget
    )
    this.inflight.allocate(delivery)
    delivery.sequence = ++this.sequence
    if (delivery.qos === 2) this.begin(delivery)
    else this.transmit(delivery)
  }

  /** Sends at QoS 2, once what a restart must know is durable. */
  private begin(delivery: Delivery): void {
    const { session } = this
    const isShared = delivery.group?.durable === true && delivery.source >= 0
    delivery.awaits = (session.durable ? progressGate : 0) | (isShared ? handOutGate : 0)
    if (delivery.awaits === 0) {
      this.transmit(delivery)
      return
    }
    delivery.state = "gated"
    if (isShared) {
      delivery.handOut = session.nextHandOut++
      this.handOut(delivery)
    }
    if (session.durable) session.whenDurable(delivery)
  }

  /** Has the shared group write down that the delivery is this session's: also what a crash has left unwritten. */
  handOut(delivery: Delivery): void {
    const { clientId, incarnation } = this.session
    const { group, source, offset, handOut } = delivery
    group?.begin(source, offset, { clientId, incarnation, handOut }, () => this.opened(delivery, handOutGate))
  }

  private transmit(delivery: Delivery): void {
    const { message, qos, packetId, dup, retain, subscriptionIds } = delivery
    const output = this.output as SessionOutput
    if (
      message === undefined ||
      !write(this.context, this.session, output, message, qos, packetId, dup, retain, subscriptionIds)
    ) {
      // Too large for the client: as if it had been sent and acknowledged [MQTT-3.1.2-25].
      if (dup && qos === 2) {
        // An earlier connection took it: the client has to let go of the identifier.
        delivery.state = "released"
        output.pubrel(packetId)
      } else {
        this.complete(delivery)
      }
      return
    }
    // It is kept, its encoded forms are not: they would double what a million of them take.
    if (delivery.source === retainedSource) message.cache = undefined
    if (dup) this.context.counters.resent++
    delivery.state = "sent"
    delivery.counted = true
    this.counted++
    if (this.session.durable) this.session.progressMoved()
  }

  /** Progress with this delivery's state is durable: what waited for it goes out. */
  durable(delivery: Delivery): void {
    if (delivery.state === "gated") {
      this.opened(delivery, progressGate)
    } else if (delivery.state === "releasing" && this.output !== undefined && this.isInFlight(delivery)) {
      delivery.state = "released"
      this.output.pubrel(delivery.packetId)
    }
  }

  opened(delivery: Delivery, gate: number): void {
    delivery.awaits &= ~gate
    if (delivery.awaits === 0 && delivery.state === "gated" && this.output !== undefined && this.isInFlight(delivery)) {
      this.sendInTurn(delivery)
    }
  }

  private isInFlight(delivery: Delivery): boolean {
    return this.inflight?.get(delivery.packetId) === delivery
  }

  /** Behind what is being sent again. */
  private sendInTurn(delivery: Delivery): void {
    if (this.resends === undefined && this.counted < this.window && this.output?.saturated === false) {
      this.transmit(delivery)
      return
    }
    delivery.state = "unsent"
    this.resends ??= new Fifo()
    this.resends.push(delivery)
    this.pumpResends()
  }

  // --- acknowledgements; `nowMs`: when they came

  puback(packetId: number, nowMs: number): AckResult {
    const delivery = this.inflight?.get(packetId)
    if (delivery === undefined || !wasSent(delivery)) return "unknown"
    if (delivery.qos !== 1) return "protocol-error"
    this.finish(delivery, nowMs)
    return "done"
  }

  pubrec(packetId: number, reasonCode: number, nowMs: number): AckResult {
    const delivery = this.inflight?.get(packetId)
    if (delivery === undefined || !wasSent(delivery)) return "unknown"
    if (delivery.qos !== 2) return "protocol-error"
    if (reasonCode >= 0x80) {
      // The receiver refused it: the identifier is free again [MQTT-4.9.0-2].
      if (delivery.state === "sent") this.finish(delivery, nowMs)
      return "done"
    }
    if (delivery.state === "released") {
      ;(this.output as SessionOutput).pubrel(packetId)
    } else if (delivery.state === "sent" || delivery.state === "unsent") {
      if (this.session.durable) {
        delivery.state = "releasing"
        this.session.whenDurable(delivery)
      } else {
        delivery.state = "released"
        ;(this.output as SessionOutput).pubrel(packetId)
      }
    }
    return "done"
  }

  pubcomp(packetId: number, nowMs: number): AckResult {
    const delivery = this.inflight?.get(packetId)
    if (delivery === undefined) return "unknown"
    if (delivery.qos !== 2) return "protocol-error"
    // Some clients leave out PUBREC: who says that it is complete has the message.
    const { state } = delivery
    if (state !== "released" && state !== "sent" && state !== "releasing") return "unknown"
    this.finish(delivery, nowMs)
    return "done"
  }

  private finish(delivery: Delivery, nowMs: number): void {
    const message = loadedMessageOf(delivery)
    if (message !== undefined) {
      this.context.space.onMessageEvent?.({ event: "message.acked", message, client: this.session, qos: delivery.qos })
      // A retained message may be old; how long it was kept says nothing of its reader.
      if (!delivery.dup && delivery.source !== retainedSource)
        this.session.observeLatency(message.topic, nowMs - message.publishedAtMs)
    }
    this.complete(delivery)
    this.session.roomAgain()
  }

  /** Out of the table, and out of its group's care. */
  private complete(delivery: Delivery): void {
    this.inflight?.land(delivery)
    if (delivery.counted) this.counted--
    if (this.session.durable) this.session.progressMoved()
    this.settle(delivery)
  }

  private settle(delivery: Delivery): void {
    if (delivery.group !== undefined && delivery.source >= 0) delivery.group.settle(delivery.source, delivery.offset)
  }

  // --- connections come and go

  /** Resends the messages that a newly connected client has not acknowledged [MQTT-4.4.0-1], and then resumes delivery. */
  attach(output: SessionOutput, window: number): void {
    this.output = output
    this.inflight?.connected(true)
    this.window = window
    this.counted = 0
    for (const delivery of this.inOrder()) {
      // Only a delivery that came with a planned move is still `sent`, and its client has stayed connected.
      delivery.counted = delivery.state === "sent"
      if (delivery.counted) {
        this.counted++
      } else if (delivery.state === "released") {
        output.pubrel(delivery.packetId)
      } else if (delivery.state === "releasing") {
        this.session.whenDurable(delivery)
      } else if (delivery.state === "gated" && delivery.awaits !== 0) {
        if ((delivery.awaits & progressGate) !== 0) this.session.whenDurable(delivery)
      } else if (delivery.message === undefined && delivery.qos === 1) {
        this.complete(delivery)
      } else {
        delivery.state = "unsent"
        this.resends ??= new Fifo()
        this.resends.push(delivery)
      }
    }
    this.pump()
    this.feed?.attachCounted()
  }

  /** The client has gone. What it holds of shared groups at QoS 1, and what it was not yet sent, goes to other members. */
  detach(): void {
    this.output = undefined
    this.inflight?.connected(false)
    this.feed?.detach()
    this.histories?.stop()
    this.histories = undefined
    this.resends = undefined
    const released: Array<Delivery> = []
    for (const delivery of this.inOrder()) {
      if (delivery.state === "sent") {
        delivery.state = "unsent"
        delivery.dup = true
      }
      delivery.counted = false
      // QoS 2 stays with a session that has begun it [MQTT-4.8.2-4]; it may return, or a restart may find it there.
      if (delivery.group !== undefined && (delivery.qos === 1 || (!this.session.durable && !wasSent(delivery)))) {
        this.inflight?.land(delivery)
        released.push(delivery)
      } else if (this.session.durable) {
        delivery.compact()
      }
    }
    this.inflight?.unload()
    for (const delivery of released.concat(this.takeFromQueue(({ group }) => group !== undefined))) release(delivery)
  }

  /** Discards the state of an ended session. A shared QoS 2 message that was already sent is not given to another member [MQTT-4.8.2-5]. */
  end(): void {
    if (this.output !== undefined) this.detach()
    for (const delivery of this.inOrder()) {
      this.inflight?.land(delivery)
      if (wasSent(delivery)) this.settle(delivery)
      else release(delivery)
    }
    this.inflight = undefined
    this.takeFromQueue(() => true)
    this.replays = undefined
    this.clearFeed()
    this.feed = undefined
  }

  /** Drops what waits in the log, and returns how many messages that were. */
  clearFeed(): number {
    const cancelledCount = this.cancelled?.count() ?? 0
    this.cancelled?.clear()
    this.cancelled = undefined
    return Math.max(0, (this.feed?.clear() ?? 0) - cancelledCount)
  }

  /** The feed's entry at this place will not be sent. */
  cancel(source: number, offset: number): void {
    if (this.feed === undefined) return
    this.cancelled ??= new CancelledMessages(this.feed, this.context.counters.totals)
    this.cancelled.add(source, offset)
  }

  /** Before a client is attached: what is on the way and may not be read any more is let go. */
  withdraw(mayRead: (topic: string) => boolean): void {
    this.discard(({ message }) => message !== undefined && !mayRead(message.topic))
  }

  /** Lets go of these deliveries, whether they are queued or in flight. No client must be attached. */
  discard(isDiscarded: (delivery: Delivery) => boolean): void {
    for (const delivery of this.takeFromQueue(isDiscarded)) this.settle(delivery)
    for (const delivery of this.inOrder()) {
      if (delivery.state === "releasing" || delivery.state === "released" || !isDiscarded(delivery)) continue
      // What an earlier connection took at QoS 2 has an identifier there, which the client has to let go of.
      if (delivery.qos === 2 && wasSent(delivery)) delivery.state = "releasing"
      else this.complete(delivery)
    }
  }

  /** A subscription has ended: what waits of its retained messages is not sent [MQTT-3.10.4-2]. */
  dropReplays(filter: string): void {
    this.replays?.filter((replay) => replay.filter !== filter)
    if (this.replays?.size === 0) this.replays = undefined
  }

  /** What a group gave and is not sent yet goes to its other members. */
  leaveGroup(group: MessageGroup): void {
    for (const delivery of this.takeFromQueue((waiting) => waiting.group === group)) release(delivery)
  }

  /** In the order in which their identifiers were given. */
  inOrder(): Array<Delivery> {
    return this.inflight === undefined ? [] : this.inflight.values().sort((a, b) => a.sequence - b.sequence)
  }

  /** Puts back what was in flight before a restart, in order. */
  restore(deliveries: ReadonlyArray<Delivery>): void {
    if (deliveries.length === 0) return
    this.inflight = new Inflight(this.context.waiting, false, this.context.counters.totals, this.context.space.log.budget)
    for (const delivery of deliveries) {
      delivery.sequence = ++this.sequence
      this.inflight.restore(delivery)
      delivery.compact()
    }
  }

  /** Replaces an `UnloadedMessage` with the message itself, or with undefined if that is gone. */
  restoreMessage(delivery: Delivery, message: Message | undefined): void {
    this.inflight?.replaceMessage(delivery, message?.compact())
  }

  /** The lowest offset of the log that this client still needs. */
  lowestHeld(source: number): number {
    const none = Number.POSITIVE_INFINITY
    return Math.min(this.feed?.safePosition(source) ?? none, this.inflight?.lowestOffset(source) ?? none)
  }
}
