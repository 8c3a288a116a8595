/**
 * tx: publishes and acknowledgements of a channel that count when it commits, and not at all when it rolls back.
 *
 * What it holds draws on the node's memory budget, and a large commit takes several turns.
 * The commit is answered when every queue has the messages as durably as it promises, and would know after a restart what was settled.
 * Queues of different shard groups fail apart, so nothing is settled before all publishes are stored: a failure may repeat a message, and loses none.
 */
import type { PublishTrace } from "@effectmq/messaging/pipeline/MessageTrace"
import type { Delivery, Queue } from "@effectmq/queues/Queue"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { Exchange } from "../exchanges/Exchange.js"
import { noteUnroutableOf } from "../publishing/unroutable.js"
import { divert } from "../routing/passMessage.js"
import { give } from "../publishing/hostPublish.js"
import type { HostClient, HostConnection } from "../connections/HostClient.js"
import type { Intake } from "../connections/Intake.js"
import type { ConnectionBudget } from "@effectmq/network/budgets/ConnectionBudget"
import { disowned, type Holder } from "./Unacked.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { Gathering, type GatheringPublisher } from "@effectmq/queues/publishing/Gathering"

/** `retry`: it goes back because something went wrong with it. */
export type Settling = "ack" | "reject" | "requeue" | "retry"

export interface TransactionConnection extends HostConnection {
  readonly budget: ConnectionBudget
  readonly intake: Pick<Intake, "later">
  /** Draws on the node's memory budget. @throws AmqpError */
  takeMemory(bytes: number): void
}

/** A channel of 0.9.1, or what stands for one in AMQP 1.0. */
interface TransactedChannel extends HostClient {
  readonly connection: TransactionConnection
  readonly unacked: { putBack(settled: ReadonlyArray<Settled>): void }
  resumeConsumers?(): void
  /** A mandatory message has found no queue. */
  returned?(message: AmqpMessage): void
}

interface Publish {
  readonly exchange: Exchange
  readonly message: AmqpMessage
  readonly hasHeaders: boolean
  readonly mandatory: boolean
  readonly trace: PublishTrace | undefined
}

export interface Settled {
  readonly tag: number
  readonly delivery: Delivery
  readonly holder: Holder
  readonly how: Settling
}

export const settle = (queue: Queue, delivery: Delivery, how: Settling): void => {
  if (how === "ack") queue.ack(delivery)
  else if (how === "reject") queue.reject(delivery)
  else queue.release(delivery, how === "retry")
}

/** A consumer can time out at any moment, even during a commit. Its settlements must then not affect the messages' next consumer. */
const current = (one: Settled): Settled =>
  one.holder.hasTimedOut === true ? { ...one, delivery: disowned, holder: { queue: one.holder.queue, isConsumer: false } } : one

export class Transaction {
  private publishes: Array<Publish> = []
  private diverts: Array<() => Promise<unknown>> = []
  private settled: Array<Settled> = []
  sizeBytes = 0
  /** Settled deliveries of consumers: they count towards the channel's prefetch until the commit. */
  consumed = 0

  constructor(private readonly channel: TransactedChannel) {}

  publish(exchange: Exchange, message: AmqpMessage, hasHeaders: boolean, mandatory: boolean, trace?: PublishTrace): void {
    const kept = message.compact()
    this.grow(kept.sizeBytes + 256)
    this.publishes.push({ exchange, message: kept, hasHeaders, mandatory, trace })
  }

  /** A message that an interceptor has diverted is stored at the commit. */
  divert(store: () => Promise<unknown>, sizeBytes: number): void {
    this.grow(sizeBytes + 256)
    this.diverts.push(store)
  }

  settle(tag: number, delivery: Delivery, holder: Holder, how: Settling): void {
    // First, so that the rollback after a refusal gives it back too.
    this.settled.push({ tag, delivery, holder, how })
    if (holder.isConsumer) this.consumed++
    this.grow(128)
  }

  /** `isOutcomeUnknown`: a failed commit may have been applied, as a whole or in part, and no queue has refused it by a rule. */
  commit(done: (error?: AmqpError, isOutcomeUnknown?: boolean) => void): void {
    const { diverts, publishes, settled, channel, sizeBytes } = this
    this.clear()
    const isLost = () => settled.some((one) => current(one).delivery.isLost === true)
    const finish = (isWhole: boolean, isOutcomeUnknown = true): void => {
      channel.connection.budget.memory.give(sizeBytes)
      // A queue on another node reports a timeout that preceded a settlement before it confirms the settlements.
      const isApplied = isWhole && !settled.some(({ delivery }) => delivery.isLost === true)
      if (isApplied) done()
      else done(new AmqpError("preconditionFailed", "partial tx completion", "tx.commit"), isOutcomeUnknown)
    }
    const published = (isAccepted: boolean, isRefused: boolean): void => {
      if (isAccepted && !isLost()) return this.settleAll(settled, finish)
      for (const { delivery, holder } of settled.map(current)) holder.queue.release(delivery, false)
      finish(false, !isRefused)
    }
    if (isLost()) published(false, true)
    else this.publishAll(publishes, diverts, published)
  }

  private publishAll(
    publishes: ReadonlyArray<Publish>,
    diverts: ReadonlyArray<() => Promise<unknown>>,
    done: (isAccepted: boolean, isRefused: boolean) => void
  ): void {
    const { channel } = this
    let isRefused = false
    const outcome: GatheringPublisher = {
      settled: (_, isAccepted) => done(isAccepted, isRefused),
      refusedByRule: () => {
        isRefused = true
      }
    }
    const all = new Gathering(publishes.length + diverts.length + 1, outcome, 0)
    const one = ({ exchange, hasHeaders, mandatory, message, trace }: Publish): void => {
      if (give(channel, exchange, message, hasHeaders, all, 0, trace) > 0) return
      channel.connection.context.counters.unroutable++
      noteUnroutableOf(channel.connection, exchange.name, message.routingKey)
      if (mandatory) channel.returned?.(message)
      all.settled(0, mandatory || channel.host.router.mayDropUnroutable, true)
    }
    this.inTurns(publishes, one, () =>
      this.inTurns(
        diverts,
        (store) => divert(store, all, 0),
        () => all.settled(0, true)
      )
    )
  }

  private settleAll(settled: ReadonlyArray<Settled>, done: (isDurable: boolean) => void): void {
    const queues = new Set(settled.map(({ holder }) => holder.queue))
    const all = new Gathering(queues.size + 1, { settled: (_, isDurable) => done(isDurable) }, 0)
    let isInTime = true
    this.inTurns(
      settled,
      ({ delivery, holder, how }) => {
        if (holder.hasTimedOut === true) isInTime = false
        else settle(holder.queue, delivery, how)
      },
      () => {
        this.channel.resumeConsumers?.()
        for (const queue of queues) queue.whenSettled((isDurable) => all.settled(0, isDurable))
        all.settled(0, isInTime)
      }
    )
  }

  /** It goes on if the connection ends meanwhile: half a transaction would be worse. */
  private inTurns<A>(items: ReadonlyArray<A>, act: (item: A) => void, done: () => void, from = 0): void {
    const { budget, intake } = this.channel.connection
    for (let index = from; index < items.length; index++) {
      const before = work.units
      act(items[index] as A)
      if (budget.charge(work.units - before + workUnits.frame))
        return intake.later(() => this.inTurns(items, act, done, index + 1))
    }
    done()
  }

  /** What was acknowledged is held again, as before. */
  rollback(): void {
    const { settled } = this
    this.channel.connection.budget.memory.give(this.sizeBytes)
    this.clear()
    if (settled.length > 0) this.channel.unacked.putBack(settled.map(current))
  }

  private clear(): void {
    this.publishes = []
    this.diverts = []
    this.settled = []
    this.sizeBytes = 0
    this.consumed = 0
  }

  private grow(bytes: number): void {
    const { connection } = this.channel
    const bytesMax = connection.context.options.transactionBytesMax
    if (this.sizeBytes + bytes > bytesMax) throw new AmqpError("resourceError", `a transaction may hold ${bytesMax} bytes`)
    connection.takeMemory(bytes)
    this.sizeBytes += bytes
  }
}
