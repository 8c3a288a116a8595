/**
 * The deliveries of a session that wait for the client's outcome, and what each outcome does to its message [AMQP-1.0 3.4].
 */
import type { Delivery } from "@effectmq/queues/Queue"
import { type Settling, settle } from "../amqp091/Transaction.js"
import { countsRequeue } from "../queue/returnCounts.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { Amqp10Error, asAmqp10Error } from "../codec/amqp10/Amqp10Error.js"
import { type Composite, composite, compositeOf } from "../codec/amqp10/Composite.js"
import type { DispositionFields } from "../codec/amqp10/Transfer.js"
import type { Value } from "../codec/amqp10/Value.js"
import { DeliveryTable } from "./DeliveryTable.js"
import { type OpenTransaction, type Sender, type Sent, transactionKey, type Unsettled } from "./OpenTransaction.js"
import type { Peer } from "./Peer.js"
import { TimedOutIds } from "./TimedOutIds.js"

/** undefined: the state is no outcome. */
export const settlingOf = (state: Composite | undefined): Settling | undefined => {
  switch (state?.kind) {
    case "accepted":
      return "ack"
    case "rejected":
      return "reject"
    case "released":
      return "requeue"
    case "modified":
      return state.undeliverableHere === true ? "reject" : state.deliveryFailed === true ? "retry" : "requeue"
    default:
      return undefined
  }
}

const released = composite("released", {})

/** Without the client's error and annotations: it is kept until a commit, and repeated for each delivery of a range. */
const outcomeValue = (outcome: Composite): Value => {
  if (outcome.kind !== "modified")
    return outcome.kind === "rejected" ? composite("rejected", {}) : composite(outcome.kind, outcome)
  return composite("modified", { deliveryFailed: outcome.deliveryFailed, undeliverableHere: outcome.undeliverableHere })
}

export class SentDeliveries {
  private readonly sentById = new DeliveryTable<Sent & { readonly deliveryId: number }>()
  private timedOutIds: TimedOutIds | undefined

  constructor(
    private readonly peer: Peer,
    private readonly send: (performative: Value) => void
  ) {}

  get size(): number {
    return this.sentById.size
  }

  add(deliveryId: number, delivery: Delivery, sender: Sender): void {
    this.sentById.add({ deliveryId, delivery, sender })
    sender.unsettledCount++
    this.peer.unsettledCount++
  }

  takeAllOf(sender: Sender): ReadonlyArray<Sent> {
    if (sender.unsettledCount === 0) return []
    work.units += this.sentById.capacity >> 3
    const taken = this.sentById.all((sent) => sent.sender === sender)
    for (const { deliveryId } of taken) this.take(deliveryId)
    if (sender.hasTimedOut === true) {
      this.timedOutIds ??= new TimedOutIds()
      this.timedOutIds.add(taken.map(({ deliveryId }) => deliveryId))
    }
    return taken
  }

  /** Ids that are not open are passed over: the range may hold settled ones. @throws Amqp10Error */
  dispose({ first, last, settled, state }: DispositionFields): void {
    const isTransactional = state?.kind === "transactionalState"
    const outcome = isTransactional ? compositeOf(state.outcome) : state
    const how = settlingOf(outcome)
    if (how === undefined && !settled) return
    const transaction = isTransactional ? this.peer.transactionsById.get(transactionKey(state.txnId)) : undefined
    if (isTransactional && transaction === undefined)
      throw new Amqp10Error("amqp:transaction:unknown-id", "this connection has no such transaction", "session")
    const { sentById } = this
    const span = (last - first) >>> 0
    const timedOutIds = transaction && this.timedOutIds
    let openInSpanCount = 0
    const told = settled || outcome === undefined ? undefined : outcomeValue(outcome)
    const awaited: Array<Sent> | undefined = told === undefined || transaction !== undefined ? undefined : []
    const found = span < sentById.size ? undefined : sentById.all(({ deliveryId }) => (deliveryId - first) >>> 0 <= span)
    const count = found?.length ?? span + 1
    work.units += workUnits.settle * count + (found === undefined ? 0 : sentById.capacity >> 3)
    for (let index = 0; index < count; index++) {
      const deliveryId = found?.[index]?.deliveryId ?? (first + index) >>> 0
      const sent = this.take(deliveryId)
      if (sent === undefined) continue
      if (timedOutIds?.isInSpan(deliveryId) === true) openInSpanCount++
      const { delivery, sender } = sent
      const settling = how ?? sender.defaultSettling
      this.peer.context.counters.acknowledged++
      sender.traces?.settled(deliveryId, false, settling === "ack" ? "ack" : "nack")
      awaited?.push(sent)
      if (transaction !== undefined) this.enlist(transaction, sent, settling, told && this.unsettled(deliveryId, sent, told))
      else if (settling === "requeue") sender.queue.release(delivery, false, countsRequeue(this.peer, sender.queue))
      else settle(sender.queue, delivery, settling)
    }
    if (transaction !== undefined && timedOutIds?.take(first, span + 1, openInSpanCount) === true)
      transaction.failure ??= new Amqp10Error(
        "amqp:precondition-failed",
        "a message was not settled within the consumer time-out"
      )
    if (awaited !== undefined && awaited.length > 0) this.settleWhenStored(awaited, { first, last, state: told })
  }

  private take(deliveryId: number): Sent | undefined {
    const sent = this.sentById.take(deliveryId)
    if (sent === undefined) return undefined
    sent.sender.unsettledCount--
    this.peer.unsettledCount--
    return sent
  }

  private enlist(transaction: OpenTransaction, sent: Sent, how: Settling, unsettled: Unsettled | undefined): void {
    try {
      transaction.settle(sent, how, unsettled)
    } catch (error) {
      transaction.failure ??= asAmqp10Error(error)
    }
  }

  private unsettled(first: number, { delivery, sender }: Sent, state: Value): Unsettled {
    return {
      committed: (isWhole) =>
        sender.isEnded ||
        this.send(composite("disposition", { role: false, first, settled: true, state: isWhole ? state : released })),
      rolledBack: () => {
        if (!sender.isEnded) this.add(first, delivery, sender)
        return !sender.isEnded
      }
    }
  }

  /** A receiver that settles second forgets the delivery when the broker has settled it, so that waits until a restart would know. */
  private settleWhenStored(sent: ReadonlyArray<Sent>, range: { first: number; last: number; state: Value | undefined }): void {
    const queues = new Set(sent.map(({ sender }) => sender.queue))
    let open = queues.size
    // The outcome of a delivery from before a failover does not reach its queue.
    let isStored = !sent.some(({ delivery }) => delivery.isLost === true)
    for (const queue of queues) {
      queue.whenSettled((isDurable) => {
        isStored &&= isDurable
        if (--open > 0) return
        const state = isStored ? range.state : released
        this.send(composite("disposition", { role: false, ...range, settled: true, state }))
      })
    }
  }
}
