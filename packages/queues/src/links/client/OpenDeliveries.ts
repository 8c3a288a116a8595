/**
 * The deliveries that the clients of a node have from the queues of one shard group. A delivery is open from when its consumer gets it
 * until the group has confirmed its settlement. A resumable link claims the open deliveries in each new session. See docs/architecture/amqp-queues.md#failover.
 */
import {
  type QueueAnswer,
  type QueueNotice,
  QueueOperation,
  type QueueRequest,
  QueueSettlement
} from "@effectmq/schemas/rpc/QueueLink"
import type { Delivery } from "../../Queue.js"
import type { QueueMessage } from "../../messages/QueueMessage.js"
import type { Turns } from "../../scheduling/Turns.js"
import type { Wire } from "../Wire.js"
import { type Call, unsettled } from "../LinkTypes.js"

/** A confirmation costs the group a sync, so it is requested after this time or this number of settlements. */
const confirmAfter = { ms: 1000, count: 4096 }
/** Further settlements are sent only once. Their messages may be delivered again after a failover. */
const unconfirmedMax = 200_000

export interface LinkedConsumer {
  readonly number: number
  readonly hasTimedOut: boolean
  arrived(delivery: LinkedDelivery): void
  settled(delivery: LinkedDelivery): void
  /** It was resumed too late, and has this rank instead. */
  demoted(rank: number): void
  cancelled(reason: "deleted" | "timeout"): void
}

/** A session of a link, as its deliveries use it. */
export interface DeliverySession {
  readonly wire: Wire<QueueRequest, QueueNotice>
  readonly consumers: Map<number, LinkedConsumer>
  readonly formerConsumers: Map<number, LinkedConsumer>
  readonly ownerEpoch: number | undefined
  call(call: Call, answered: (answer: QueueAnswer | undefined) => void): void
}

/** The proxy of the queue that a delivery has come from. */
export interface DeliveringQueue {
  readonly handle: number
  /** False for a stream, and for a proxy that is closed. */
  readonly isResumable: boolean
  resume(session: DeliverySession): void
}

export class LinkedDelivery implements Delivery {
  settlement = unsettled
  /** Until its consumer has it. */
  message: QueueMessage | undefined = undefined
  /** Undefined for a get, and until its consumer has it. */
  holder: LinkedConsumer | undefined = undefined
  /** Defined if the delivery outlives its session. */
  queue: DeliveringQueue | undefined = undefined
  lane = 0
  arrivedAtMs = Number.NaN
  /** Its neighbours among the unsettled deliveries. */
  previous: LinkedDelivery | undefined = undefined
  next: LinkedDelivery | undefined = undefined

  constructor(
    /** The session in which it has arrived. */
    readonly session: DeliverySession,
    readonly id: number,
    readonly deliveryCount: number,
    readonly failures: number,
    public offset: number
  ) {}

  get isLost(): boolean {
    return (this.queue === undefined && this.session.wire.isClosed) || this.holder?.hasTimedOut === true
  }

  place([offset, lane, arrivedAtMs]: readonly [number, number, number]): void {
    this.offset = offset
    this.lane = lane
    this.arrivedAtMs = arrivedAtMs
  }
}

const isKept = ({ queue }: LinkedDelivery): boolean => queue !== undefined

export class OpenDeliveries {
  /** The latest session that has had the claims. It may have ended. */
  private session: DeliverySession | undefined
  /** The unsettled deliveries form a list, which costs less for each than a set does. */
  private first: LinkedDelivery | undefined
  private last: LinkedDelivery | undefined
  /** Both are in the order of their settlement. */
  private confirming: Array<LinkedDelivery> = []
  private settled: Array<LinkedDelivery> = []
  /** The open deliveries that the latest resumption has claimed. */
  private readonly claimsById = new Map<number, LinkedDelivery>()
  private settledSinceRequest = 0
  private isConfirming = false
  private stopTimer: (() => void) | undefined
  lastId = 0

  constructor(private readonly turns: Turns) {}

  get isEmpty(): boolean {
    return this.first === undefined && this.confirming.length + this.settled.length === 0
  }

  /** A consumer or a get has the delivery. If it needs no acknowledgement, the consumer's next credit settles it. */
  add(delivery: LinkedDelivery, queue: DeliveringQueue, noAck: boolean): void {
    if (!queue.isResumable || delivery.session.ownerEpoch === undefined) return
    delivery.queue = queue
    if (noAck) return this.remember(delivery, QueueSettlement.ack)
    delivery.previous = this.last
    if (this.last === undefined) this.first = delivery
    else this.last.next = delivery
    this.last = delivery
  }

  settle(delivery: LinkedDelivery, settlement: number): void {
    if (delivery.settlement !== unsettled) return
    const { holder, queue } = delivery
    const { wire } = queue === undefined ? delivery.session : (this.session as DeliverySession)
    delivery.settlement = settlement
    if (!wire.isClosed && !delivery.isLost) {
      const writer = wire.begin(QueueOperation.settle)
      writer.varlong(settlement)
      writer.varlong(delivery.id)
    }
    if (queue !== undefined) this.unlink(delivery)
    if (queue !== undefined && !delivery.isLost) this.remember(delivery, settlement)
    else this.close(delivery)
    holder?.settled(delivery)
  }

  /** Gives up the deliveries that match. Their settlement has no effect from then on. */
  lose(matches: (delivery: LinkedDelivery) => boolean = () => true): void {
    for (const delivery of this.all()) if (matches(delivery)) this.giveUp(delivery)
    this.confirming = this.confirming.filter(isKept)
    this.settled = this.settled.filter(isKept)
  }

  /** Each queue reports its own lost claims, so this must not visit the deliveries of all queues. */
  loseClaims(ids: ReadonlyArray<number>): void {
    for (const id of ids) {
      const delivery = this.claimsById.get(id)
      if (delivery !== undefined) this.giveUp(delivery)
    }
  }

  /** A settled delivery stays in its list until the next confirmation or resumption. */
  private giveUp(delivery: LinkedDelivery): void {
    if (delivery.settlement === unsettled) this.unlink(delivery)
    delivery.queue = undefined
    this.close(delivery)
  }

  private close(delivery: LinkedDelivery): void {
    if (this.claimsById.get(delivery.id) === delivery) this.claimsById.delete(delivery.id)
  }

  /** Settled deliveries come first. */
  all(): ReadonlyArray<LinkedDelivery> {
    const all = this.confirming.concat(this.settled).filter(isKept)
    for (let delivery = this.first; delivery !== undefined; delivery = delivery.next) all.push(delivery)
    return all
  }

  /** Sends the resumption of a new session. `subscribed` are the queues that have consumers. */
  resume(session: DeliverySession, subscribed: Iterable<Pick<DeliveringQueue, "isResumable" | "resume">>): void {
    this.session = session
    this.lose(({ isLost, queue }) => isLost || queue?.isResumable !== true)
    const deliveries = this.all()
    for (const delivery of deliveries) this.claimsById.set(delivery.id, delivery)
    for (const queue of new Set([...subscribed, ...deliveries.map(({ queue }) => queue)]))
      if (queue?.isResumable === true) queue.resume(session)
    for (const { arrivedAtMs, deliveryCount, failures, holder, id, lane, offset, queue, settlement } of deliveries) {
      const consumer = holder !== undefined && session.consumers.has(holder.number) ? holder.number : 0
      if (holder !== undefined && consumer === 0 && settlement === unsettled) session.formerConsumers.set(holder.number, holder)
      const writer = session.wire.begin(QueueOperation.claim)
      const { handle } = queue as DeliveringQueue
      for (const value of [handle, consumer, id, settlement, deliveryCount, failures, offset, lane, arrivedAtMs])
        writer.varlong(value)
    }
    session.wire.control({ is: "resumed", lastId: this.lastId })
    this.confirmLater()
  }

  private unlink(delivery: LinkedDelivery): void {
    const { next, previous } = delivery
    if (previous === undefined) this.first = next
    else previous.next = next
    if (next === undefined) this.last = previous
    else next.previous = previous
    delivery.previous = delivery.next = undefined
  }

  private remember(delivery: LinkedDelivery, settlement: number): void {
    delivery.settlement = settlement
    if (this.settled.length < unconfirmedMax) this.settled.push(delivery)
    else this.giveUp(delivery)
    if (++this.settledSinceRequest >= confirmAfter.count) this.confirm()
    else this.confirmLater()
  }

  private confirmLater(): void {
    if (this.stopTimer !== undefined || this.settled.length === 0) return
    this.stopTimer = this.turns.time.after(confirmAfter.ms, () => {
      this.stopTimer = undefined
      this.confirm()
    })
  }

  private confirm(): void {
    const { session } = this
    if (session === undefined || session.wire.isClosed || this.isConfirming || this.settled.length === 0) return
    this.isConfirming = true
    this.confirming = this.settled
    this.settled = []
    this.settledSinceRequest = 0
    const answered = (answer: QueueAnswer | undefined): void => {
      const unfinished = new Set(answer?.unfinished)
      const kept = answer?.isDone === true ? this.confirming.filter(({ id }) => unfinished.has(id)) : this.confirming
      if (answer?.isDone === true && this.claimsById.size > 0)
        for (const delivery of this.confirming) if (!unfinished.has(delivery.id)) this.close(delivery)
      this.settled = kept.concat(this.settled)
      this.confirming = []
      this.isConfirming = false
      this.confirmLater()
    }
    // The request must follow the credits that settle deliveries without acknowledgements, which are sent in the consumers' turns.
    this.turns.add({
      takeTurn: () => (session.wire.isClosed ? answered(undefined) : session.call({ is: "confirm-settlements" }, answered))
    })
  }
}
