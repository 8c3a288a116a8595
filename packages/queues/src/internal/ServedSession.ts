/**
 * The queues' side of one stream from a shard group that uses them. When it ends, its consumers are cancelled and what they held is ready again.
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { sourceIdAt, sourceIdBytes } from "@effectmq/eventsource/SourceId"
import type { NodeLink } from "@effectmq/network/NodeTransport"
import {
  type LetterOutcome,
  type QueueAnswer,
  type QueueNotice,
  QueueOperation,
  QueueReceipt,
  QueueRequest,
  QueueSettlement
} from "@effectmq/schemas/rpc/QueueLink"
import { Fifo } from "../core/Fifo.js"
import {
  type Consumer,
  type DeadLetter,
  type Delivery,
  type Publisher,
  purgeQueue,
  type Queue,
  type Subscription,
  whenConfirmed
} from "../Queue.js"
import type { QueueMessage } from "../QueueMessage.js"
import type { Time } from "../Time.js"
import { Wire, type WireHandler } from "../Wire.js"
import { ChangedStates } from "./ChangedStates.js"
import { HeldById } from "./HeldById.js"
import { stateOf } from "./LinkTypes.js"

/** How long a queue that would end without consumers waits for those of a broken link. */
export const spareMs = 15_000

export type ServerRequest = Extract<QueueRequest, { readonly is: "hello" | "attach" | "prepare" | "remove" | "release-ids" }>

/** The requests that complete earlier work. A group that is about to move ignores all others, and their users repeat them at its next owner. */
const servedWhileLeaving = new Set<string>([
  "hello",
  "cancel",
  "drain",
  "settled",
  "letter-routed",
  "release-ids",
  "states",
  "remove"
])

export interface SessionServer {
  readonly isLeaving?: boolean
  readonly whenOwned?: ((callback: () => void) => void) | undefined
  request(session: ServedSession, request: ServerRequest): void
  closed(session: ServedSession): void
}

/** Makes an auto-delete queue end unless one of its former consumers returns soon. */
const awaitConsumers = (queue: Queue): void => {
  if (queue.counts().consumers > 0) return
  queue.spare?.(spareMs)
  const former = { hasRoom: () => false, deliver: () => {}, cancelled: () => {} }
  queue.consume(former, { noAck: false, exclusive: false, prefetch: 0, priority: 0 })?.cancel()
}

interface Held {
  readonly queue: Queue
  readonly delivery: Delivery
  readonly consumer: ServedConsumer | undefined
}

class ServedConsumer implements Consumer {
  subscription: Subscription | undefined
  countLimit = 0
  bytesLimit = 0
  /** The last deliveries: those that the user has not said to have taken. By their ids, unless it acknowledges nothing. */
  readonly untaken = new Fifo<number | Delivery>()
  private sentCount = 0
  private sentBytes = 0

  constructor(
    private readonly session: ServedSession,
    readonly number: number,
    readonly queue: Queue,
    private readonly noAck: boolean
  ) {}

  hasRoom(): boolean {
    if (this.session.isLeaving) return false
    if (this.sentCount >= this.countLimit || this.sentBytes >= this.bytesLimit) return false
    if (!this.session.wire.isSaturated) return true
    this.session.stalled.add(this)
    return false
  }

  deliver(message: QueueMessage, _: boolean, given: Delivery | undefined): void {
    const { wire } = this.session
    const delivery = given as Delivery
    const id = this.noAck ? 0 : this.session.hold({ queue: this.queue, delivery, consumer: this })
    this.untaken.push(this.noAck ? delivery : id)
    this.sentCount++
    this.sentBytes += message.sizeBytes
    const writer = wire.begin(QueueOperation.deliver)
    writer.varlong(this.number)
    writer.varlong(id)
    writer.varlong(delivery.deliveryCount)
    writer.varlong(delivery.failures ?? 0)
    writer.varlong(delivery.offset ?? -1)
    wire.writeMessage(message)
  }

  taken(count: number): void {
    while (this.untaken.length > Math.max(0, this.sentCount - count)) {
      const one = this.untaken.shift()
      if (typeof one === "object") this.queue.ack(one)
    }
  }

  cancelled(reason: "deleted" | "timeout"): void {
    this.session.consumerEnded(this, reason)
  }
}

export class ServedSession implements WireHandler<QueueRequest>, Publisher {
  readonly wire: Wire<QueueNotice, QueueRequest>
  readonly group: number
  readonly stalled = new Set<ServedConsumer>()
  readonly queuesByHandle = new Map<number, Queue>()
  readonly changedStates = new ChangedStates(this.queuesByHandle)
  private readonly consumers = new Map<number, ServedConsumer>()
  private readonly held = new HeldById<Held>()
  private readonly letters = new Map<number, (outcome: LetterOutcome) => void>()
  private lastLetter = 0
  private publishCount = 0
  private receiptCount = 0
  private repeatsPublishes = false
  /** For the operation `copy`. The user sends none right after `release-ids`, so that request frees it. */
  private lastMessage: QueueMessage | undefined
  /** Receipts that follow each other and say the same. */
  private readonly run = { first: 0, count: 0, receipt: 0 }

  constructor(
    stream: NodeLink,
    time: Time,
    private readonly server: SessionServer
  ) {
    this.group = stream.peerNodeId
    this.wire = new Wire(stream, time, this, QueueRequest)
  }

  get isLeaving(): boolean {
    return this.server.isLeaving === true
  }

  /** Whether its end would make a user repeat a stored publish, or a queue redeliver a message. */
  get isBusy(): boolean {
    if (this.receiptCount < this.publishCount || this.held.size + this.letters.size > 0) return true
    for (const { untaken } of this.consumers.values()) if (untaken.length > 0) return true
    return false
  }

  answer(call: number, answer: QueueAnswer, message?: QueueMessage): void {
    this.sendReceipts()
    this.wire.control({ is: "answer", call, ...answer }, message)
  }

  hold(held: Held): number {
    return this.held.add(held)
  }

  sendLetter(handle: number, letter: DeadLetter, reached: ReadonlyArray<string>, routed: (outcome: LetterOutcome) => void): void {
    const { barred = [], isAtMostOnce = false, message, routingKeys } = letter
    const { sourceId } = message
    this.letters.set(++this.lastLetter, routed)
    this.wire.control(
      { is: "letter", handle, letter: this.lastLetter, routingKeys, barred, reached, isAtMostOnce, sourceId },
      message
    )
  }

  operation(operation: number, reader: ByteReader): void {
    if (operation === QueueOperation.publish || operation === QueueOperation.sourced || operation === QueueOperation.copy) {
      const sourceId = operation !== QueueOperation.publish ? sourceIdAt(reader.buffer, reader.skip(sourceIdBytes)) : undefined
      const queue = this.queueOf(reader.varlong())
      const message = operation === QueueOperation.copy ? this.copyOfLast() : (this.lastMessage = this.wire.readMessage())
      message.sourceId = sourceId
      if (!this.isLeaving || !this.repeatsPublishes) queue.publish(message, this, this.publishCount++)
    } else if (operation === QueueOperation.settle) this.settle(reader.varlong(), reader.varlong())
    else if (operation === QueueOperation.credit)
      this.credit(reader.varlong(), reader.varlong(), reader.varlong(), reader.varlong())
    else throw new BytesError(`the unknown operation ${operation}`)
  }

  control(request: QueueRequest): void {
    if (this.isLeaving && !servedWhileLeaving.has(request.is)) return
    switch (request.is) {
      case "release-ids":
        this.lastMessage = undefined
        return this.server.request(this, request)
      case "hello":
        this.repeatsPublishes = request.repeats === true
        return this.server.request(this, request)
      case "attach":
      case "prepare":
      case "remove":
        return this.server.request(this, request)
      case "detach":
        this.changedStates.forget(request.handle)
        return void this.queuesByHandle.delete(request.handle)
      case "touch":
        if (request.hadConsumer === true) awaitConsumers(this.queueOf(request.handle))
        return this.queueOf(request.handle).touch(request.expectsConsumer)
      case "configure":
        return this.queueOf(request.handle).configure(request.settings)
      case "consume":
        return this.consume(request)
      case "cancel":
        return this.cancel(request.consumer, request.taken, request.isLost)
      case "drain": {
        const subscription = this.consumers.get(request.consumer)?.subscription
        const answer = () => this.answer(request.call, { isDone: true })
        return subscription?.whenDrained === undefined ? answer() : subscription.whenDrained(answer)
      }
      case "peek":
        return this.peek(request)
      case "states":
        return this.answer(request.call, { isDone: true, ...this.changedStates.next() })
      case "letter-routed":
        this.letters.get(request.letter)?.(request)
        return void this.letters.delete(request.letter)
      default:
        return this.ask(request)
    }
  }

  settled(number: number, accepted: boolean, isByRule?: boolean): void {
    const { run } = this
    this.receiptCount++
    const receipt = accepted ? QueueReceipt.accepted : isByRule === true ? QueueReceipt.refusedByRule : QueueReceipt.failed
    if (run.count > 0 && (number !== run.first + run.count || receipt !== run.receipt)) this.sendReceipts()
    if (run.count++ > 0) return
    run.first = number
    run.receipt = receipt
    queueMicrotask(this.sendReceipts)
  }

  drained(): void {
    for (const { subscription } of this.stalled) subscription?.resume()
    this.stalled.clear()
  }

  /** After a timeout the queue has taken back what it held. */
  consumerEnded(consumer: ServedConsumer, reason: "deleted" | "timeout"): void {
    if (reason === "timeout") {
      consumer.untaken.filter(() => false)
      this.held.takeAll((held) => held.consumer === consumer)
    }
    this.wire.control({ is: "cancelled", consumer: consumer.number, reason })
  }

  closed(): void {
    this.server.closed(this)
    for (const { queue, subscription } of this.consumers.values()) {
      queue.spare?.(spareMs)
      subscription?.cancel()
    }
    for (const { queue, untaken } of this.consumers.values()) {
      while (untaken.length > 0) {
        const one = untaken.shift()
        if (typeof one === "object") queue.release(one, false)
      }
    }
    for (const { delivery, queue } of this.held.takeAll()) queue.release(delivery, false)
    for (const routed of this.letters.values()) routed({ isAccepted: false, hasFailed: true, reached: [] })
    for (const all of [this.consumers, this.letters]) all.clear()
  }

  private readonly sendReceipts = (): void => {
    const { count, first, receipt } = this.run
    if (count === 0) return
    this.run.count = 0
    const writer = this.wire.begin(QueueOperation.receipts)
    for (const value of [first, count, receipt]) writer.varlong(value)
  }

  /** The copies share their bytes, and each has its own source id. */
  private copyOfLast(): QueueMessage {
    const last = this.lastMessage?.compact()
    if (last === undefined) throw new BytesError("a copy of no message")
    return last.movedTo(last.bytes, 0)
  }

  private queueOf(handle: number): Queue {
    const queue = this.queuesByHandle.get(handle)
    if (queue === undefined) throw new BytesError(`no queue has the handle ${handle}`)
    return queue
  }

  private settle(settlement: number, id: number): void {
    const held = this.held.take(id)
    if (held === undefined) return
    if (settlement === QueueSettlement.ack) held.queue.ack(held.delivery)
    else if (settlement === QueueSettlement.reject) held.queue.reject(held.delivery)
    else held.queue.release(held.delivery, settlement === QueueSettlement.fail, settlement === QueueSettlement.countedRelease)
  }

  private credit(number: number, takenCount: number, countLimit: number, bytesLimit: number): void {
    const consumer = this.consumers.get(number)
    if (consumer === undefined) return
    consumer.taken(takenCount)
    consumer.countLimit = countLimit
    consumer.bytesLimit = bytesLimit
    consumer.subscription?.resume()
  }

  private consume({ call, consumer: number, handle, options }: Extract<QueueRequest, { readonly is: "consume" }>): void {
    const consumer = new ServedConsumer(this, number, this.queueOf(handle), options.noAck)
    const filter = options.filter && { ...options.filter, values: new Set(options.filter.values) }
    // What is sent ahead to a consumer that does not acknowledge is not held by its client.
    const timeoutMs = options.noAck ? Number.POSITIVE_INFINITY : options.timeoutMs
    const subscription = consumer.queue.consume(consumer, { ...options, noAck: false, filter, timeoutMs })
    consumer.subscription = subscription
    if (subscription !== undefined) this.consumers.set(number, consumer)
    this.answer(call, { isDone: subscription !== undefined, count: subscription?.position })
  }

  private cancel(number: number, takenCount: number, isLost: boolean | undefined): void {
    const consumer = this.consumers.get(number)
    if (consumer === undefined) return
    const { queue, subscription, untaken } = consumer
    this.consumers.delete(number)
    this.stalled.delete(consumer)
    subscription?.cancel(isLost)
    consumer.taken(takenCount)
    for (const one of Array.from({ length: untaken.length }, () => untaken.shift() as number | Delivery).reverse()) {
      const delivery = typeof one === "object" ? one : this.held.take(one)?.delivery
      if (delivery !== undefined && queue.recall?.(delivery) !== true) queue.release(delivery, false)
    }
  }

  private ask({
    call,
    handle,
    is,
    needsProof
  }: Extract<QueueRequest, { readonly is: "current" | "settled" | "purge" | "get" }>): void {
    const queue = this.queueOf(handle)
    const answer = (more: Partial<QueueAnswer> = {}, message?: QueueMessage) => {
      this.changedStates.forget(handle)
      this.answer(call, { isDone: true, state: stateOf(queue), ...more }, message)
    }
    if (is === "current" && needsProof === true) return whenConfirmed(queue, this.server.whenOwned, answer)
    if (is === "current") return queue.whenCurrent === undefined ? answer() : queue.whenCurrent(answer)
    if (is === "settled") return queue.whenSettled((isDone) => answer({ isDone }))
    if (is === "purge") return purgeQueue(queue, (count) => answer({ count }))
    queue.get(false, (message, _, delivery, count) => {
      if (delivery === undefined) return answer()
      if (this.wire.isClosed) return queue.release(delivery, false)
      const { deliveryCount, failures = 0 } = delivery
      answer({ count, delivery: { id: this.hold({ queue, delivery, consumer: undefined }), deliveryCount, failures } }, message)
    })
  }

  private peek({ call, countMax, handle }: Extract<QueueRequest, { readonly is: "peek" }>): void {
    const queue = this.queueOf(handle)
    if (queue.peek === undefined) return this.answer(call, { isDone: false })
    queue.peek(countMax, (peeked) => {
      for (const { isRedelivered, message } of peeked ?? [])
        this.answer(call, { isDone: true, hasMore: true, isRedelivered }, message)
      this.answer(call, { isDone: peeked !== undefined })
    })
  }
}
