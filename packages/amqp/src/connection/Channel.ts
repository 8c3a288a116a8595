/**
 * One channel: its consumers, what they hold, confirms and transaction. Methods act on it from their own files in `methods/`.
 */
import { DeliverWriter } from "../codec/DeliverWriter.js"
import type { FieldsOf, MethodName } from "../codec/Methods.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { sharedExchange } from "../exchanges/Route.js"
import type { VirtualHost } from "../exchanges/VirtualHost.js"
import type { Queue } from "../queue/Queue.js"
import { patternOfFilter } from "../TopicMessage.js"
import type { AmqpConnection } from "./AmqpConnection.js"
import type { ChannelConsumer } from "./ChannelConsumer.js"
import { Confirms } from "./Confirms.js"
import type { NameRights } from "./ConnectionContext.js"
import { Publishing } from "./Publishing.js"
import type { Transaction } from "./Transaction.js"
import { type Holder, Unacked } from "./Unacked.js"

/** Deliveries that may wait for their acknowledgement where a client set no prefetch: each costs the broker memory. */
const unackedMax = 1_000_000

export class Channel {
  /** An error was told: nothing but the client's close and close-ok counts now. */
  isClosing = false
  /** What an empty queue name means. */
  lastQueue = ""
  lastDeliveryTag = 0
  /** For consumers to come. */
  prefetch = 0
  /** For the whole channel. */
  prefetchShared = 0
  readonly unacked = new Unacked()
  readonly consumersByTag = new Map<string, ChannelConsumer>()
  /** Told that there is no room, to be told when there is. */
  readonly stalled = new Set<ChannelConsumer>()
  confirms: Confirms | undefined = undefined
  transaction: Transaction | undefined = undefined
  /** The address on which it waits for replies, while it does. */
  replyName: string | undefined = undefined
  /** The consumer tag under which it gets them. */
  replyTag: string | undefined = undefined
  readonly publishing: Publishing

  constructor(
    readonly connection: AmqpConnection,
    readonly id: number,
    readonly host: VirtualHost,
    readonly rights: NameRights
  ) {
    this.publishing = new Publishing(this)
  }

  send<Name extends MethodName>(name: Name, fields: FieldsOf<Name>): void {
    this.connection.send(this.id, name, fields)
  }

  /** Begins what takes time; frames of this connection wait until `done` is called, at once or later. */
  wait(begin: (done: (error?: AmqpError, answer?: () => void) => void) => void, culprit: MethodName): void {
    const { connection } = this
    connection.hold()
    let isDone = false
    const done = (error?: AmqpError, answer?: () => void): void => {
      if (isDone) return
      isDone = true
      if (!connection.isClosed && !this.isClosing) {
        if (error === undefined) answer?.()
        else connection.fail(this, error, culprit)
      }
      connection.release()
    }
    try {
      begin(done)
    } catch (error) {
      isDone = true
      connection.release()
      throw error
    }
  }

  /** Acts when the queue has dealt with what came before; frames of this connection wait until then. */
  whenCurrent(queue: Queue, culprit: MethodName, act: () => void): void {
    if (queue.whenCurrent === undefined) return act()
    const guarded = (): void => {
      try {
        act()
      } catch (error) {
        if (!(error instanceof AmqpError)) throw error
        this.connection.fail(this, error, culprit)
      }
    }
    this.wait((done) => queue.whenCurrent?.(() => done(undefined, guarded)), culprit)
  }

  /** For what needs the queue's messages now. RabbitMQ answers 404 too while a queue's node is down. */
  checkAvailable({ fault, name }: Queue): void {
    if (fault === undefined) return
    throw new AmqpError("notFound", `the store of queue '${name}' in vhost '${this.host.name}' is down or inaccessible`)
  }

  /** Why the client may not consume from the queue; undefined: it may. */
  refusalToConsume(queue: Queue): AmqpError | undefined {
    const { connection, rights } = this
    if (!rights.read(queue.name)) return connection.refused("read", `queue '${queue.name}'`)
    const { ownTopic } = queue
    if (ownTopic !== undefined && rights.readOwnStream?.(ownTopic) === false)
      return connection.refused("read", `topic '${ownTopic}'`)
    const filter = queue.mqttFilter?.()
    const topic = filter === undefined ? queue.foreignTopic : undefined
    if (topic !== undefined && rights.readStream?.(topic) === false) return connection.refused("read", `topic '${topic}'`)
    if (filter === undefined || rights.readTopic(sharedExchange, patternOfFilter(filter))) return undefined
    return connection.refused("read", `topic '${filter}'`)
  }

  hasRoom(): boolean {
    if (this.connection.isFull() || this.unacked.size >= unackedMax) return false
    return this.prefetchShared === 0 || this.unacked.consumed < this.prefetchShared
  }

  /** There may be room again. */
  resumeConsumers(): void {
    if (this.stalled.size === 0 || !this.hasRoom()) return
    const waiting = [...this.stalled]
    this.stalled.clear()
    for (const { subscription } of waiting) subscription?.resume()
  }

  enableConfirms(): void {
    const { connection, id } = this
    this.confirms ??= new Confirms({
      ack: (deliveryTag, multiple) => connection.sendAck(id, deliveryTag, multiple),
      nack: (deliveryTag, multiple) => connection.send(id, "basic.nack", { deliveryTag, multiple, requeue: false }),
      schedule: () => connection.atEndOfTick(this)
    })
  }

  /** Replies to what this channel asks come to it under this name. */
  takeReplies(tag: string, name: string): void {
    const { connection, id } = this
    const writer = new DeliverWriter(id, tag)
    this.replyTag = tag
    this.replyName = name
    connection.context.repliesByName.set(name, {
      reply: (message) => connection.deliver(writer, message, id, ++this.lastDeliveryTag, false)
    })
  }

  stopReplies(): void {
    if (this.replyName !== undefined) this.connection.context.repliesByName.delete(this.replyName)
    this.replyName = this.replyTag = undefined
  }

  /** The queue has ended the subscription. Who kept a message for too long no longer holds it, and may still acknowledge it in vain. */
  consumerCancelled(consumer: ChannelConsumer, reason: "deleted" | "timeout"): void {
    if (reason === "timeout") this.unacked.disown(consumer)
    if (this.consumersByTag.get(consumer.tag) !== consumer) return
    this.consumersByTag.delete(consumer.tag)
    this.stalled.delete(consumer)
    if (this.isClosing) return
    if (this.connection.can("consumer_cancel_notify")) {
      this.send("basic.cancel", { consumerTag: consumer.tag, nowait: true })
    } else if (reason === "timeout") {
      const error = new AmqpError("preconditionFailed", `delivery acknowledgement on channel ${this.id} timed out`)
      this.connection.fail(this, error, undefined)
      return
    }
    this.resumeConsumers()
  }

  /** Ends all that it has: consumers first, so that what they held goes to others. `failed`: the client did not say goodbye. */
  end(failed: boolean): void {
    for (const { subscription } of this.consumersByTag.values()) subscription?.cancel()
    this.consumersByTag.clear()
    this.stalled.clear()
    this.stopReplies()
    this.transaction?.rollback()
    this.transaction = undefined
    const held: Array<{ readonly release: () => void }> = []
    this.unacked.takeUpTo(0, (delivery, holder: Holder) => {
      held.push({ release: () => holder.queue.release(delivery, failed) })
    })
    for (const { release } of held) release()
  }
}
