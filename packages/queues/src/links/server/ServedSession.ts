/**
 * The queues' side of one stream from a node or a shard group that uses them. Its consumers and deliveries are in a `ServedLink`, which
 * ends with the stream unless it is resumable.
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { sourceIdAt, sourceIdBytes } from "@effectmq/eventsource/deduplication/SourceId"
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import {
  type LetterOutcome,
  type QueueAnswer,
  type QueueNotice,
  QueueOperation,
  QueueReceipt,
  QueueRequest
} from "@effectmq/schemas/rpc/QueueLink"
import { type DeadLetter, type Publisher, purgeQueue, type Queue, whenConfirmed } from "../../Queue.js"
import type { QueueMessage } from "../../messages/QueueMessage.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { Wire, type WireHandler } from "../Wire.js"
import { ChangedStates } from "./ChangedStates.js"
import { placeOf, stateOf } from "../LinkTypes.js"
import type { Resumptions } from "./Resumptions.js"
import { type ConsumerSession, ServedConsumer } from "./ServedConsumer.js"
import { type LinkClaim, type ResumedQueue, ServedLink, spareMs } from "./ServedLink.js"

export type ServerRequest = Extract<QueueRequest, { readonly is: "hello" | "attach" | "prepare" | "remove" | "release-ids" }>

/** The requests that complete earlier work. A group that is about to move ignores all others, and their users repeat them at its next owner. */
const servedWhileLeaving = new Set<string>([
  "hello",
  "resume",
  "resumed",
  "confirm-settlements",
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
  readonly resumptions?: Resumptions | undefined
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

export class ServedSession implements WireHandler<QueueRequest>, Publisher, ConsumerSession {
  readonly wire: Wire<QueueNotice, QueueRequest>
  readonly group: number
  readonly stalled = new Set<ServedConsumer>()
  readonly queuesByHandle = new Map<number, Queue>()
  readonly changedStates = new ChangedStates(this.queuesByHandle)
  /** The greeting replaces it if the link is resumable. */
  link = new ServedLink(undefined)
  /** The parts of a resumption, until it is complete. */
  private readonly resumedByHandle = new Map<number, ResumedQueue>()
  private readonly claims: Array<LinkClaim> = []
  private readonly letters = new Map<number, (outcome: LetterOutcome) => void>()
  private lastLetter = 0
  private publishCount = 0
  private receiptCount = 0
  private isRepeatNext = false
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
    this.link.session = this
  }

  get isLeaving(): boolean {
    return this.server.isLeaving === true
  }

  /** Whether its end would make a user repeat a stored publish, or a queue redeliver a message. */
  get isBusy(): boolean {
    return this.receiptCount < this.publishCount || this.letters.size > 0 || this.link.isBusy
  }

  answer(call: number, answer: QueueAnswer, message?: QueueMessage): void {
    this.sendReceipts()
    this.wire.control({ is: "answer", call, ...answer }, message)
  }

  sendLetter(handle: number, letter: DeadLetter, reached: ReadonlyArray<string>, routed: (outcome: LetterOutcome) => void): void {
    const { barred = [], follows, isAtMostOnce = false, message, routingKeys } = letter
    const { mayBeRepeat, sourceId } = message
    this.letters.set(++this.lastLetter, routed)
    this.wire.control(
      {
        is: "letter",
        handle,
        letter: this.lastLetter,
        routingKeys,
        barred,
        reached,
        isAtMostOnce,
        sourceId,
        follows,
        mayBeRepeat
      },
      message
    )
  }

  operation(operation: number, reader: ByteReader): void {
    if (operation === QueueOperation.sourced || operation === QueueOperation.copy) {
      const sourceId = sourceIdAt(reader.buffer, reader.skip(sourceIdBytes))
      const queue = this.queueOf(reader.varlong())
      const message = operation === QueueOperation.copy ? this.copyOfLast() : (this.lastMessage = this.wire.readMessage())
      message.sourceId = sourceId
      message.mayBeRepeat = this.isRepeatNext
      this.isRepeatNext = false
      if (!this.isLeaving) queue.publish(message, this, this.publishCount++)
    } else if (operation === QueueOperation.settle) this.link.settle(reader.varlong(), reader.varlong())
    else if (operation === QueueOperation.credit)
      this.link.credit(reader.varlong(), reader.varlong(), reader.varlong(), reader.varlong())
    else if (operation === QueueOperation.repeat) this.isRepeatNext = true
    else if (operation === QueueOperation.claim) this.claim(reader)
    else throw new BytesError(`the unknown operation ${operation}`)
  }

  control(request: QueueRequest): void {
    if (this.isLeaving && !servedWhileLeaving.has(request.is)) return
    switch (request.is) {
      case "release-ids":
        this.lastMessage = undefined
        return this.server.request(this, request)
      case "hello":
      case "attach":
      case "prepare":
      case "remove":
        return this.server.request(this, request)
      case "resume":
        return void this.resumedByHandle.set(request.handle, { ...request, link: this.link, claims: [] })
      case "resumed": {
        const queues = [...this.resumedByHandle.values()]
        this.resumedByHandle.clear()
        return this.server.resumptions?.resumed(this.group, this.link, this, queues, this.claims.splice(0), request.lastId)
      }
      case "confirm-settlements":
        return this.link.confirm(
          (callback) => this.server.resumptions?.nodes.whenSettled(callback),
          (unfinished) => this.answer(request.call, { isDone: unfinished !== undefined, unfinished })
        )
      case "detach":
        if (request.id !== undefined) this.server.resumptions?.forget(this.link, request.id, request.handle)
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
        return this.link.cancel(request.consumer, request.taken, request.isLost)
      case "drain": {
        const subscription = this.link.consumers.get(request.consumer)?.subscription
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

  closed(): void {
    this.server.closed(this)
    if (this.link.linkId === undefined) this.link.end()
    for (const routed of this.letters.values()) routed({ isAccepted: false, hasFailed: true, reached: [] })
    this.letters.clear()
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

  private claim(reader: ByteReader): void {
    const [handle, consumerNumber, id, settlement, deliveryCount, failures, offset, lane, arrivedAtMs] = Array.from(
      { length: 9 },
      () => reader.varlong()
    )
    const queue = this.resumedByHandle.get(handle)
    if (queue === undefined) throw new BytesError(`no queue with the handle ${handle} is being resumed`)
    const position = this.claims.length
    const claim = { consumerNumber, id, settlement, deliveryCount, failures, offset, lane, arrivedAtMs, position }
    queue.claims.push(claim)
    this.claims.push(claim)
  }

  private consume({ call, consumer: number, handle, options }: Extract<QueueRequest, { readonly is: "consume" }>): void {
    const { link } = this
    const { resumptions } = this.server
    const queue = this.queueOf(handle)
    const consumer = new ServedConsumer(link, number, options)
    const subscribe = (): void => {
      if (this.wire.isClosed) return
      if (link.consumers.get(number) !== consumer) return this.answer(call, { isDone: true })
      const isDone = consumer.subscribe(queue)
      // The consumer in the way may be this client's own, on a node that has crashed.
      if (!isDone && resumptions?.awaitAbsent(queue, subscribe) === true) return
      if (!isDone) link.consumers.delete(number)
      const rank = link.linkId === undefined || queue.kind === "stream" ? undefined : resumptions?.nextRank()
      this.answer(call, { isDone, count: consumer.subscription?.position, rank })
    }
    link.consumers.set(number, consumer)
    if (resumptions === undefined || queue.kind === "stream") subscribe()
    else resumptions.whenAdopted(subscribe)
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
      const id = this.link.hold({ queue, delivery, consumer: undefined })
      answer({ count, delivery: { id, deliveryCount, failures, place: placeOf(delivery) } }, message)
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
