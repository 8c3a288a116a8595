/**
 * The consumers and deliveries of one link, on the side of the queues. Those of a resumable link outlive its sessions, and the ids of its
 * deliveries continue across sessions and owners. See docs/architecture/amqp-queues.md#failover.
 */
import { type QueueRequest, QueueSettlement, type ResumedConsumer } from "@effectmq/schemas/rpc/QueueLink"
import type { Adopted, DeliveryClaim, Queue } from "../../Queue.js"
import { HeldById } from "./HeldById.js"
import { placeOf, unsettled } from "../LinkTypes.js"
import { type ConsumerOwner, type ConsumerSession, type Held, ServedConsumer } from "./ServedConsumer.js"

/** How long a queue that would end without consumers waits for those of a broken link. */
export const spareMs = 15_000

/** A delivery that the user of a link has reported as open. */
export interface LinkClaim extends Omit<DeliveryClaim, "consumer"> {
  readonly id: number
  /** 0 for a get, and for a cancelled consumer. */
  readonly consumerNumber: number
  settlement: number
  /** Settlements are applied in this order, which is that of their dead letters. */
  position: number
  holder?: ServedConsumer | undefined
}

/** What the user of a link has of one queue. */
export interface ResumedQueue extends Omit<Extract<QueueRequest, { readonly is: "resume" }>, "is"> {
  readonly link: ServedLink
  readonly claims: Array<LinkClaim>
}

export class ServedLink implements ConsumerOwner {
  /** Defined while deliveries can be sent. */
  session: ConsumerSession | undefined
  /** Whether this owner has had a resumption of the link. */
  hasResumed = false
  readonly consumers = new Map<number, ServedConsumer>()
  private readonly held = new HeldById<Held>()
  /** The claims that their queues have not adopted yet. */
  private readonly claims = new Map<number, LinkClaim>()
  /** Deliveries that were given up, until their dead letters are stored. */
  private dying: Array<readonly [id: number, held: Held]> = []
  private claimCount = 0
  private hasSettledStored = false

  constructor(readonly linkId: string | undefined) {}

  /** Whether a move would make a queue redeliver a message. */
  get isBusy(): boolean {
    if (this.linkId === undefined && this.held.size > 0) return true
    for (const { untaken } of this.consumers.values()) if (untaken.length > 0) return true
    return false
  }

  hold(held: Held): number {
    return this.held.add(held)
  }

  settle(settlement: number, id: number): void {
    const held = this.held.take(id)
    if (held === undefined) return this.settleClaim(settlement, id)
    const { delivery, queue } = held
    if (settlement === QueueSettlement.ack) queue.ack(delivery)
    else if (settlement === QueueSettlement.reject) queue.reject(delivery)
    else queue.release(delivery, settlement === QueueSettlement.fail, settlement === QueueSettlement.countedRelease)
    if (this.linkId === undefined) return
    this.hasSettledStored ||= delivery.offset !== -1
    if (delivery.isDying === true) this.dying.push([id, held])
  }

  private settleClaim(settlement: number, id: number): void {
    const claim = this.claims.get(id)
    if (claim?.settlement !== unsettled) return
    claim.settlement = settlement
    claim.position = this.claimCount++
  }

  credit(number: number, takenCount: number, countLimit: number, bytesLimit: number): void {
    const consumer = this.consumers.get(number)
    if (consumer === undefined) return
    this.taken(consumer, takenCount)
    consumer.countLimit = countLimit
    consumer.bytesLimit = bytesLimit
    consumer.subscription?.resume()
  }

  private taken({ options, sentCount, untaken }: ServedConsumer, count: number): void {
    while (untaken.length > Math.max(0, sentCount - count)) {
      const id = untaken.shift() as number
      if (options.noAck) this.settle(QueueSettlement.ack, id)
    }
  }

  cancel(number: number, takenCount: number, isLost: boolean | undefined): void {
    const consumer = this.consumers.get(number)
    if (consumer === undefined) return
    const { subscription, untaken } = consumer
    this.consumers.delete(number)
    this.session?.stalled.delete(consumer)
    subscription?.cancel(isLost)
    this.taken(consumer, takenCount)
    for (const id of Array.from({ length: untaken.length }, () => untaken.shift() as number).reverse()) {
      const held = this.held.take(id)
      if (held !== undefined && held.queue.recall?.(held.delivery) !== true) held.queue.release(held.delivery, false)
    }
  }

  /** After a timeout the queue has taken back what the consumer held. */
  consumerEnded(consumer: ServedConsumer, reason: "deleted" | "timeout"): void {
    if (reason === "timeout") {
      consumer.untaken.clear()
      this.held.takeAll((held) => held.consumer === consumer)
    }
    this.session?.wire.control({ is: "cancelled", consumer: consumer.number, reason })
  }

  /** Calls back with the settled deliveries that a next owner would still have to hear of, or with undefined if the disk fails. */
  confirm(whenSettled: Queue["whenSettled"], callback: (unfinished: ReadonlyArray<number> | undefined) => void): void {
    const needsWrite = this.hasSettledStored || this.dying.length > 0
    this.hasSettledStored = false
    this.dying = this.dying.filter(([, { delivery }]) => delivery.isDying === true)
    const unfinished = this.dying.map(([id]) => id)
    for (const { id, settlement } of this.claims.values()) if (settlement !== unsettled) unfinished.push(id)
    if (!needsWrite) return callback(unfinished)
    whenSettled((isDurable) => {
      this.hasSettledStored ||= !isDurable
      callback(isDurable ? unfinished : undefined)
    })
  }

  /** The session has ended. The consumers of streams hold nothing that others could get, and subscribe again at their position. */
  suspend(): void {
    this.session = undefined
    this.end((queue) => queue?.kind === "stream")
  }

  /** Cancels the consumers of these queues, and makes their messages ready again. */
  end(isEnded: (queue: Queue | undefined) => boolean = () => true): void {
    for (const { number, queue, subscription } of this.consumers.values()) {
      if (!isEnded(queue)) continue
      this.consumers.delete(number)
      queue?.spare?.(spareMs)
      subscription?.cancel()
    }
    for (const { delivery, queue } of this.held.takeAll((held) => isEnded(held.queue))) queue.release(delivery, false)
    if (isEnded(undefined)) this.claims.clear()
  }

  /**
   * In a planned move, the deliveries that are only in memory need a place at which the next owner finds them. Run the result after all
   * links have ended, so that the messages of each queue are stored in their order.
   */
  prepareMove(): () => void {
    const unplaced = [...this.dying]
    this.held.forEach((held, id) => void (held.delivery.offset === -1 && unplaced.push([id, held])))
    return () => {
      for (const [, { delivery, queue }] of unplaced) queue.storeUnstored?.(delivery)
      const places = unplaced.map(([id, { delivery }]) => [id, placeOf(delivery)] as const)
      if (places.length > 0) this.session?.wire.control({ is: "placed", places })
    }
  }

  /** The first resumption at this owner. Its consumers and claims wait for their queues. */
  expect(queues: ReadonlyArray<ResumedQueue>, claims: ReadonlyArray<LinkClaim>, lastId: number): void {
    this.held.reserve(lastId)
    for (const { consumers } of queues)
      for (const { consumer, options } of consumers) this.consumers.set(consumer, new ServedConsumer(this, consumer, options))
    for (const claim of claims) {
      claim.holder = this.consumers.get(claim.consumerNumber)
      this.claims.set(claim.id, claim)
    }
    this.claimCount = claims.length
  }

  /** A later resumption. It makes up for the requests, notices and deliveries that were lost with the previous session. */
  reconcile(consumers: ReadonlyArray<ResumedConsumer>, claims: ReadonlyArray<LinkClaim>): void {
    const numbers = new Set(consumers.map(({ consumer }) => consumer))
    for (const consumer of this.consumers.values()) {
      consumer.resetCredit()
      if (numbers.has(consumer.number)) continue
      // The user subscribes again if it has missed the answer to its subscription.
      consumer.queue?.spare?.(spareMs)
      this.cancel(consumer.number, 0, undefined)
    }
    this.reportRanks(consumers)
    for (const consumer of numbers) {
      const known = this.consumers.get(consumer)
      const reason = known === undefined ? "deleted" : known.endReason
      if (reason !== undefined) this.session?.wire.control({ is: "cancelled", consumer, reason })
    }
    const ids = new Set(claims.map(({ id }) => id))
    for (const { delivery, queue } of this.held.takeAll((_, id) => !ids.has(id))) queue.release(delivery, false)
    for (const id of this.claims.keys()) if (!ids.has(id)) this.claims.delete(id)
    const lost: Array<number> = []
    for (const { id, settlement } of claims) {
      if (settlement !== unsettled) this.settle(settlement, id)
      else if (this.held.get(id) === undefined && !this.claims.has(id)) lost.push(id)
    }
    this.reportLost(lost)
  }

  /** Puts the consumers of a late resumption behind all others, in their former order. */
  demote(consumers: ReadonlyArray<ResumedConsumer>, nextRank: () => number): void {
    for (const { consumer } of consumers.toSorted((left, right) => left.rank - right.rank))
      (this.consumers.get(consumer) as ServedConsumer).lateRank = nextRank()
    this.reportRanks(consumers)
  }

  private reportRanks(consumers: ReadonlyArray<ResumedConsumer>): void {
    const ranks = consumers.flatMap(({ consumer, rank }) => {
      const lateRank = this.consumers.get(consumer)?.lateRank ?? rank
      return lateRank === rank ? [] : [[consumer, lateRank] as const]
    })
    if (ranks.length > 0) this.session?.wire.control({ is: "demoted", ranks })
  }

  isClaimed(claim: LinkClaim): boolean {
    return this.claims.get(claim.id) === claim
  }

  /** Takes the outcome of claims for one queue, and applies the settlements that have arrived for them. */
  adopted(queue: Queue, results: ReadonlyMap<LinkClaim, Adopted>): void {
    const lost: Array<number> = []
    const claims = [...results.keys()].sort((left, right) => left.position - right.position)
    for (const claim of claims) {
      const { id, settlement } = claim
      const result = results.get(claim) as Adopted
      const isClaimed = this.isClaimed(claim)
      if (isClaimed) this.claims.delete(id)
      if (typeof result === "string") {
        if (isClaimed && (result === "lost" || settlement === unsettled)) lost.push(id)
      } else if (!isClaimed) queue.release(result, false)
      else {
        this.held.put(id, { queue, delivery: result, consumer: claim.holder })
        // The earlier owner may have counted the failure already.
        const isCounted = settlement === QueueSettlement.fail && (result.failures ?? 0) > claim.failures
        if (settlement !== unsettled) this.settle(isCounted ? QueueSettlement.release : settlement, id)
      }
    }
    this.reportLost(lost)
  }

  /** No queue will adopt these claims. */
  abandon(claims: ReadonlyArray<LinkClaim>): void {
    const ids = claims.filter((claim) => this.isClaimed(claim)).map(({ id }) => id)
    for (const id of ids) this.claims.delete(id)
    this.reportLost(ids)
  }

  private reportLost(ids: ReadonlyArray<number>): void {
    if (ids.length > 0) this.session?.wire.control({ is: "lost", ids })
  }
}
