/**
 * A consumer of a queue in another shard group. The queue sends ahead as far as the credit goes, and what the consumer has no room for waits here.
 * After an outage a resumable link resumes it. Otherwise it subscribes again; in a stream, behind what the consumer has had.
 */
import { type LinkedConsumeOptions, QueueOperation, type ResumedConsumer } from "@effectmq/schemas/rpc/QueueLink"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { ConsumeOptions, Consumer, Subscription } from "../../Queue.js"
import type { QueueMessage } from "../../messages/QueueMessage.js"
import type { Turns, TurnTaker } from "../../scheduling/Turns.js"
import type { LinkSession } from "./LinkSession.js"
import type { LinkedConsumer, DeliveringQueue, LinkedDelivery, OpenDeliveries } from "./OpenDeliveries.js"

const aheadCountMax = 4096
/** What the consumers of a link may have waiting together, and the least and most of each. */
const aheadBytes = { all: 32 * 1024 * 1024, min: 4096, max: 1024 * 1024 }

export interface RemoteSubscriptionOwner extends DeliveringQueue {
  readonly turns: Turns
  readonly link: { readonly session: LinkSession | undefined; readonly deliveries: OpenDeliveries }
  left(subscription: RemoteSubscription): void
}

export class RemoteSubscription implements Subscription, LinkedConsumer, TurnTaker {
  position: number | undefined = undefined
  hasTimedOut = false
  private session: LinkSession | undefined
  private waiting = new Fifo<LinkedDelivery>()
  /** The deliveries that the consumer has not settled, and how many of them have arrived in earlier sessions. */
  private heldCount = 0
  private earlierCount = 0
  /** Its position among the consumers of all nodes, if it can be resumed. */
  private rank: number | undefined
  private wasServed = false
  private takenCount = 0
  private takenBytes = 0
  private toldCount = 0
  private countLimit = 0
  private bytesLimit = 0
  private isMarked = false
  private isActive = true
  private isAccepted: boolean | undefined
  private acceptance: ((isAccepted: boolean) => void) | undefined

  constructor(
    readonly number: number,
    private readonly consumer: Consumer,
    private readonly options: ConsumeOptions,
    private readonly owner: RemoteSubscriptionOwner
  ) {}

  /** Has no effect if the session has resumed the subscription. */
  subscribe(session: LinkSession, handle: number): void {
    if (this.session === session) return
    const options = this.linkedOptions()
    this.rank = undefined
    this.join(session)
    session.call({ is: "consume", handle, consumer: this.number, options }, (answer) => {
      if (answer === undefined) return
      this.position ??= answer.count
      this.rank = answer.rank
      if (!answer.isDone && this.isAccepted !== undefined) this.cancelled("deleted")
      else this.accepted(answer.isDone)
    })
    this.giveCredit()
  }

  /** Continues in a new session. Returns undefined if no owner has given the subscription a rank. */
  resumeIn(session: LinkSession): ResumedConsumer | undefined {
    const { number, rank, wasServed } = this
    if (rank === undefined) return undefined
    this.join(session)
    this.resume()
    return { consumer: number, options: this.linkedOptions(), rank, wasServed }
  }

  demoted(rank: number): void {
    this.rank = rank
    this.wasServed = false
  }

  private join(session: LinkSession): void {
    this.session = session
    this.earlierCount = this.heldCount
    this.takenCount = this.toldCount = this.takenBytes = this.countLimit = this.bytesLimit = 0
    session.consumers.set(this.number, this)
  }

  private linkedOptions(): LinkedConsumeOptions {
    const { filter, start, ...rest } = this.options
    return {
      ...rest,
      start: this.position === undefined ? start : { at: "offset", offset: this.position },
      filter: filter && { ...filter, values: [...filter.values] }
    }
  }

  /** What waited here comes again. */
  lost(): void {
    this.session = undefined
    this.waiting = new Fifo()
  }

  /** Also called when the queue is out of reach for long: the consumer then waits for it. */
  accepted(isAccepted: boolean): void {
    if (this.isAccepted !== undefined) return
    this.isAccepted = isAccepted
    if (!isAccepted) this.cancel()
    this.acceptance?.(isAccepted)
    if (!isAccepted && this.acceptance === undefined) this.consumer.cancelled("deleted")
  }

  whenAccepted(callback: (isAccepted: boolean) => void): void {
    if (this.isAccepted === undefined) this.acceptance = callback
    else callback(this.isAccepted)
  }

  whenDrained(callback: () => void): void {
    const { session, takenCount } = this
    if (session === undefined) return this.owner.turns.add({ takeTurn: callback })
    this.giveCredit()
    session.call({ is: "drain", consumer: this.number }, () => {
      this.takeTurn()
      const wantsMore = this.takenCount > takenCount && (this.consumer.creditLeft?.() ?? 0) > 0
      if (wantsMore && this.session === session) this.whenDrained(callback)
      else callback()
    })
  }

  arrived(delivery: LinkedDelivery): void {
    if (this.waiting.length === 0 && this.consumer.hasRoom()) this.hand(delivery)
    else {
      delivery.message = delivery.message?.compact()
      this.waiting.push(delivery)
    }
    this.resume()
  }

  settled(delivery: LinkedDelivery): void {
    this.heldCount--
    if (this.earlierCount > 0) {
      if (delivery.session !== this.session) this.earlierCount--
      this.resume()
    }
    const { session } = this.owner.link
    if (this.heldCount > 0 || session?.formerConsumers.has(this.number) !== true) return
    // The notice of a timeout may be on its way. It arrives before the answer to this call, which has no other effect.
    session.call({ is: "drain", consumer: this.number }, () => void session.formerConsumers.delete(this.number))
  }

  resume(): void {
    if (this.isMarked) return
    this.isMarked = true
    this.owner.turns.add(this)
  }

  takeTurn(): void {
    this.isMarked = false
    while (this.waiting.length > 0 && this.consumer.hasRoom()) this.hand(this.waiting.shift() as LinkedDelivery)
    this.giveCredit()
  }

  cancel(isLost?: boolean): void {
    if (!this.isActive) return
    this.isActive = false
    this.session?.consumers.delete(this.number)
    if (this.heldCount > 0) this.session?.formerConsumers.set(this.number, this)
    this.session?.wire.control({ is: "cancel", consumer: this.number, taken: this.takenCount, isLost })
    this.lost()
    this.owner.left(this)
  }

  cancelled(reason: "deleted" | "timeout"): void {
    this.hasTimedOut ||= reason === "timeout"
    if (!this.isActive) return
    this.accepted(true)
    this.cancel()
    this.consumer.cancelled(reason)
  }

  private hand(delivery: LinkedDelivery): void {
    const message = delivery.message as QueueMessage
    const { noAck } = this.options
    delivery.message = undefined
    delivery.holder = this
    this.wasServed = true
    if (!noAck) this.heldCount++
    this.owner.link.deliveries.add(delivery, this.owner, noAck)
    this.takenCount++
    this.takenBytes += message.sizeBytes
    if (delivery.offset >= 0) this.position = delivery.offset + 1
    this.consumer.deliver(message, delivery.deliveryCount > 0, noAck ? undefined : delivery)
  }

  private giveCredit(): void {
    const { session } = this
    if (session === undefined) return
    const share = Math.floor(aheadBytes.all / session.consumers.size)
    const { prefetch } = this.options
    // The queue applies the prefetch, but may not know the deliveries of earlier sessions.
    const room = this.earlierCount > 0 && prefetch > 0 ? Math.min(aheadCountMax, prefetch - this.heldCount) : aheadCountMax
    const countLimit = this.takenCount + Math.max(0, Math.min(room, this.consumer.creditLeft?.() ?? room))
    const bytesLimit = this.takenBytes + Math.min(aheadBytes.max, Math.max(aheadBytes.min, share))
    if (this.takenCount === this.toldCount && countLimit === this.countLimit && bytesLimit <= this.bytesLimit) return
    this.toldCount = this.takenCount
    this.countLimit = countLimit
    this.bytesLimit = bytesLimit
    const writer = session.wire.begin(QueueOperation.credit)
    for (const value of [this.number, this.takenCount, countLimit, bytesLimit]) writer.varlong(value)
  }
}
