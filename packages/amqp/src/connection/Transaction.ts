/**
 * tx: publishes and acknowledgements of a channel that count when it commits, and not at all when it rolls back.
 *
 * What it holds draws on the node's memory budget, and a large commit takes several turns.
 * The commit is answered when every queue has the messages as durably as it promises, and would know after a restart what was settled.
 */
import type { PublishTrace } from "@effectmq/messaging/pipeline/MessageTrace"
import type { AmqpMessage } from "../AmqpMessage.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { Exchange } from "../exchanges/Exchange.js"
import type { Delivery, Publisher, Queue } from "../queue/Queue.js"
import { divert } from "../internal/passMessage.js"
import type { Channel } from "./Channel.js"
import { give, returnMessage } from "./publish.js"
import type { Holder } from "./Unacked.js"
import { work, workUnits } from "../internal/Work.js"

/** `retry`: it goes back because something went wrong with it. */
export type Settling = "ack" | "reject" | "requeue" | "retry"

interface Publish {
  readonly exchange: Exchange
  readonly message: AmqpMessage
  readonly hasHeaders: boolean
  readonly mandatory: boolean
  readonly trace: PublishTrace | undefined
}

interface Settled {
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

export class Transaction {
  private publishes: Array<Publish> = []
  private diverts: Array<() => Promise<unknown>> = []
  private settled: Array<Settled> = []
  private sizeBytes = 0
  /** Settled deliveries of consumers: they count towards the channel's prefetch until the commit. */
  consumed = 0

  constructor(private readonly channel: Channel) {}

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

  commit(done: (error?: AmqpError) => void): void {
    const { diverts, publishes, settled, channel, sizeBytes } = this
    const { budget, intake } = channel.connection
    this.clear()
    let open = 1
    let refused = false
    const finish = (): void => {
      if (--open > 0) return
      done(refused ? new AmqpError("preconditionFailed", "partial tx completion", "tx.commit") : undefined)
    }
    const publisher: Publisher = {
      settled: (_, accepted) => {
        if (!accepted) refused = true
        finish()
      }
    }
    const queues = new Set<Queue>()
    const steps = function* (): Generator<void> {
      for (const { exchange, hasHeaders, mandatory, message, trace } of publishes) {
        open++
        if (give(channel, exchange, message, hasHeaders, publisher, 0, trace) === 0) {
          if (mandatory && !channel.isClosing) returnMessage(channel, message)
          finish()
        }
        yield
      }
      for (const store of diverts) {
        open++
        divert(store, publisher, 0)
        yield
      }
      for (const { delivery, holder, how } of settled) {
        settle(holder.queue, delivery, how)
        queues.add(holder.queue)
        yield
      }
    }
    const remaining = steps()
    // It goes on if the connection ends meanwhile: half a transaction would be worse.
    const proceed = (): void => {
      for (let before = work.units; remaining.next().done !== true; before = work.units) {
        if (budget.charge(work.units - before + workUnits.frame)) return intake.later(proceed)
      }
      budget.memory.give(sizeBytes)
      channel.resumeConsumers()
      for (const queue of queues) {
        open++
        queue.whenSettled((isDurable) => {
          if (!isDurable) refused = true
          finish()
        })
      }
      finish()
    }
    proceed()
  }

  /** What was acknowledged is held again, as before. */
  rollback(): void {
    const { settled } = this
    this.channel.connection.budget.memory.give(this.sizeBytes)
    this.clear()
    if (settled.length > 0) this.channel.unacked.putBack(settled)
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
