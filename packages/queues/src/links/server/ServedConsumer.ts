/**
 * Stands for a consumer on another node. It sends deliveries as far as its credit goes, and takes none while its link has no session.
 */
import { type LinkedConsumeOptions, type QueueNotice, QueueOperation, type QueueRequest } from "@effectmq/schemas/rpc/QueueLink"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { Consumer, Delivery, Queue, Subscription } from "../../Queue.js"
import type { QueueMessage } from "../../messages/QueueMessage.js"
import type { Wire } from "../Wire.js"

export interface Held {
  readonly queue: Queue
  readonly delivery: Delivery
  readonly consumer: ServedConsumer | undefined
}

export interface ConsumerSession {
  readonly wire: Wire<QueueNotice, QueueRequest>
  readonly isLeaving: boolean
  /** The consumers that wait until the wire has room. */
  readonly stalled: Set<ServedConsumer>
}

export interface ConsumerOwner {
  readonly session: ConsumerSession | undefined
  /** Defined if the link is resumable. */
  readonly linkId: string | undefined
  hold(held: Held): number
  consumerEnded(consumer: ServedConsumer, reason: "deleted" | "timeout"): void
}

export class ServedConsumer implements Consumer {
  /** Both are undefined while it waits for its queue. */
  queue: Queue | undefined
  subscription: Subscription | undefined
  /** Why its queue has ended it. */
  endReason: "deleted" | "timeout" | undefined
  /** Replaces the rank that its user has reported, if it was resumed too late. */
  lateRank: number | undefined
  countLimit = 0
  bytesLimit = 0
  /** The ids of the last deliveries, which the user has not reported as taken. */
  readonly untaken = new Fifo<number>()
  sentCount = 0
  private sentBytes = 0

  constructor(
    private readonly owner: ConsumerOwner,
    readonly number: number,
    readonly options: LinkedConsumeOptions
  ) {}

  /** Returns false if the queue refuses it, because of an exclusive consumer. */
  subscribe(queue: Queue): boolean {
    const { options } = this
    const filter = options.filter && { ...options.filter, values: new Set(options.filter.values) }
    // What is sent ahead to a consumer that does not acknowledge is not held by its client.
    const timeoutMs = options.noAck ? Number.POSITIVE_INFINITY : options.timeoutMs
    this.subscription = queue.consume(this, { ...options, noAck: false, filter, timeoutMs })
    if (this.subscription !== undefined) this.queue = queue
    return this.subscription !== undefined
  }

  /** Credit is counted for each session. */
  resetCredit(): void {
    this.untaken.clear()
    this.countLimit = this.bytesLimit = this.sentCount = this.sentBytes = 0
  }

  hasRoom(): boolean {
    const { session } = this.owner
    if (session === undefined || session.isLeaving) return false
    if (this.sentCount >= this.countLimit || this.sentBytes >= this.bytesLimit) return false
    if (!session.wire.isSaturated) return true
    session.stalled.add(this)
    return false
  }

  deliver(message: QueueMessage, _: boolean, given: Delivery | undefined): void {
    const { owner } = this
    const { wire } = owner.session as ConsumerSession
    const delivery = given as Delivery
    const id = owner.hold({ queue: this.queue as Queue, delivery, consumer: this })
    this.untaken.push(id)
    this.sentCount++
    this.sentBytes += message.sizeBytes
    const writer = wire.begin(QueueOperation.deliver)
    writer.varlong(this.number)
    writer.varlong(id)
    writer.varlong(delivery.deliveryCount)
    writer.varlong(delivery.failures ?? 0)
    writer.varlong(delivery.offset ?? -1)
    if (owner.linkId !== undefined) {
      writer.varlong(delivery.lane ?? 0)
      writer.varlong(Math.floor(delivery.arrivedAtMs ?? 0))
    }
    wire.writeMessage(message)
  }

  cancelled(reason: "deleted" | "timeout"): void {
    this.endReason = reason
    this.owner.consumerEnded(this, reason)
  }
}
