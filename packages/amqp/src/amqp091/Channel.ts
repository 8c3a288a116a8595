/**
 * One channel: its consumers, what they hold, confirms and transaction. Methods act on it from their own files in `methods/`.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { actorOf, whileActing } from "@effectmq/security/audit/AuditActor"
import { DeliverWriter } from "./codec/DeliverWriter.js"
import type { FieldsOf, MethodName } from "../codec/Methods.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import type { ChannelConnection } from "./ChannelConnection.js"
import type { ChannelConsumer } from "./ChannelConsumer.js"
import { Confirms } from "./Confirms.js"
import type { ReplyTaker } from "../connections/ConnectionContext.js"
import type { NameRights } from "../access/NameRights.js"
import { Publishing } from "./Publishing.js"
import type { Transaction } from "./Transaction.js"
import { Unacked } from "./Unacked.js"
import { consumerChanged } from "../events/clientLifecycle.js"
import { countsClose } from "../queue/returnCounts.js"
import { checkLimit, consumersMaxOf, streamConsumersMaxOf, tooManyUnacknowledged, unacknowledgedMaxOf } from "../limits.js"
import { SharedPrefetch } from "./SharedPrefetch.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { ChannelTraces } from "./ChannelTraces.js"
import { replyTakerOf } from "../publishing/replies.js"
import { refusalToConsume } from "../connections/hostRights.js"
import { returnMessage } from "./publish.js"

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
  /** The node's count of deliveries at the last one to a consumer of this channel. */
  servedAt = 0
  /** Made when consumers first wait for the channel's prefetch. */
  rounds: SharedPrefetch<ChannelConsumer> | undefined = undefined
  confirms: Confirms | undefined = undefined
  transaction: Transaction | undefined = undefined
  /** The address on which it waits for replies, while it does. */
  replyName: string | undefined = undefined
  /** The consumer tag under which it gets them. */
  replyTag: string | undefined = undefined
  readonly publishing: Publishing
  traces: ChannelTraces | undefined = undefined
  /** It also applies where a client set no prefetch, because each delivery costs the broker memory. */
  private readonly unackedMax: number

  constructor(
    readonly connection: ChannelConnection<Channel>,
    readonly id: number,
    readonly host: VirtualHost,
    readonly rights: NameRights
  ) {
    this.unackedMax = unacknowledgedMaxOf(connection.context.options)
    this.publishing = new Publishing(this)
  }

  send<Name extends MethodName>(name: Name, fields: FieldsOf<Name>): void {
    this.connection.send(this.id, name, fields)
  }

  failPublish(error: AmqpError): void {
    this.connection.fail(this, error, "basic.publish")
  }

  /** Begins what takes time; frames of this connection wait until `done` is called, at once or later. */
  wait(begin: (done: (error?: AmqpError, answer?: () => void) => void) => void, culprit: MethodName): void {
    const { connection } = this
    work.units += workUnits.slowMethod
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
      whileActing(actorOf("AMQP", connection.username, connection.output.remoteAddress, connection.clientId), () => begin(done))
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
  checkAvailable(queue: Queue): void {
    if (queue.fault !== undefined) throw this.unavailable(queue)
  }

  unavailable({ name }: Queue): AmqpError {
    return new AmqpError("notFound", `the store of queue '${name}' in vhost '${this.host.name}' is down or inaccessible`)
  }

  /** Why the client may not consume from the queue; undefined: it may. */
  refusalToConsume(queue: Queue): AmqpError | undefined {
    return refusalToConsume(this, queue)
  }

  returned(message: AmqpMessage): void {
    if (!this.isClosing) returnMessage(this, message)
  }

  /** Of the newest delivery, while tracing is on. */
  traceDelivery(message: AmqpMessage, destination: string, isAwaited: boolean): void {
    const { clientId, context, opened } = this.connection
    const spans = context.pipeline.spans
    if (spans?.isOn !== true) return
    const to = { tenant: opened?.tenant ?? "", protocol: "amqp", destination, clientId } as const
    this.traces ??= new ChannelTraces()
    this.traces.delivered(spans, message, to, this.lastDeliveryTag, isAwaited)
  }

  /** The channel's prefetch does not hold back consumers that acknowledge nothing. */
  hasRoom(consumer?: ChannelConsumer): boolean {
    if (this.connection.isFull() || this.roomForUnacked() <= 0) return false
    if (this.prefetchShared === 0 || consumer?.noAck === true) return true
    return this.sharedRoom > 0 && (consumer === undefined || this.rounds?.allows(consumer) !== false)
  }

  /** For a consumer whose queue is elsewhere. At the channel's prefetch or its limit, the consumer is resumed when there is room. */
  creditLeft(consumer: ChannelConsumer): number {
    if (consumer.noAck) return Number.POSITIVE_INFINITY
    const room = Math.min(this.roomForUnacked(), this.prefetchShared === 0 ? this.unackedMax : this.sharedRoom)
    if (room <= 0) this.stalled.add(consumer)
    return room
  }

  /** Logs the limit if it is reached. */
  private roomForUnacked(): number {
    const room = this.unackedMax - this.unacked.size
    if (room <= 0) this.connection.context.log("info", tooManyUnacknowledged, { address: this.connection.output.remoteAddress })
    return room
  }

  private get sharedRoom(): number {
    return this.prefetchShared - this.unacked.consumed - (this.transaction?.consumed ?? 0)
  }

  /** There may be room again. */
  resumeConsumers(): void {
    const { connection, prefetchShared, stalled, unacked } = this
    if (connection.isFull() || unacked.size >= this.unackedMax) return
    if (prefetchShared > 0) {
      if (stalled.size === 0 && this.rounds === undefined) return
      this.rounds ??= new SharedPrefetch({
        resume: ({ subscription }) => subscription?.resume(),
        afterTick: (task) => connection.context.afterTick(task),
        roundEnded: () => this.resumeConsumers()
      })
      work.units += stalled.size >> 4
      for (const consumer of stalled) if (consumer.noAck && stalled.delete(consumer)) consumer.subscription?.resume()
      this.rounds.offer(stalled, this.sharedRoom)
    } else if (stalled.size > 0) {
      const waiting = [...stalled].sort((left, right) => left.servedAt - right.servedAt)
      stalled.clear()
      for (const { subscription } of waiting) subscription?.resume()
    }
  }

  /** @throws AmqpError where the connection may have no further consumer of this queue */
  checkRoomForConsumer({ kind }: Queue): void {
    const { consumerCount, context, streamConsumerCount } = this.connection
    checkLimit(consumerCount + 1, consumersMaxOf(context.options), "consumers on a connection", "amqp.consumersPerConnectionMax")
    if (kind !== "stream") return
    const max = streamConsumersMaxOf(context.options)
    checkLimit(streamConsumerCount + 1, max, "stream consumers on a connection", "amqp.streamConsumersPerConnectionMax")
  }

  addConsumer(consumer: ChannelConsumer): void {
    this.consumersByTag.set(consumer.tag, consumer)
    this.connection.consumerCount++
    this.announce("created", consumer)
    if (consumer.queue.kind === "stream") this.connection.streamConsumerCount++
  }

  private announce(change: "created" | "deleted", { options, queue, tag }: ChannelConsumer): void {
    consumerChanged(this.connection, change, { channel: this.id, tag, queue: queue.name, options })
  }

  removeConsumer(consumer: ChannelConsumer): void {
    this.consumersByTag.delete(consumer.tag)
    this.stalled.delete(consumer)
    this.connection.consumerCount--
    this.announce("deleted", consumer)
    if (consumer.queue.kind === "stream") this.connection.streamConsumerCount--
  }

  enableConfirms(): void {
    const { connection, id } = this
    this.confirms ??= new Confirms(
      {
        ack: (deliveryTag, multiple) => connection.sendAck(id, deliveryTag, multiple),
        nack: (deliveryTag, multiple) => connection.send(id, "basic.nack", { deliveryTag, multiple, requeue: false }),
        schedule: () => connection.atEndOfTick(this)
      },
      connection.context.counters
    )
  }

  /** Replies to what this channel asks come to it under this name. */
  takeReplies(tag: string, name: string): void {
    const { connection, id } = this
    const writer = new DeliverWriter(id, tag)
    this.replyTag = tag
    this.replyName = name
    connection.context.repliesByName.set(name, {
      host: this.host,
      reply: (message) => {
        connection.deliver(writer, message, id, ++this.lastDeliveryTag, false)
        this.traceDelivery(message, "amq.rabbitmq.reply-to", false)
      }
    })
  }

  /** Who waits for replies under this name, in this virtual host. */
  replyTaker(name: string): ReplyTaker | undefined {
    return replyTakerOf(this.connection.context, this.host, name)
  }

  stopReplies(): void {
    if (this.replyName !== undefined) this.connection.context.repliesByName.delete(this.replyName)
    this.replyName = this.replyTag = undefined
  }

  /** The queue has ended the subscription. After a time-out the consumer no longer holds its messages, so acknowledging them has no effect. */
  consumerCancelled(consumer: ChannelConsumer, reason: "deleted" | "timeout"): void {
    if (reason === "timeout") this.unacked.disown(consumer)
    if (this.consumersByTag.get(consumer.tag) !== consumer) return
    this.removeConsumer(consumer)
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

  /** The node stops. The channel goes on taking publishes only if its client would not notice their loss. */
  stopReceiving(): void {
    this.isClosing ||= this.confirms !== undefined || this.transaction !== undefined
    if (this.isClosing) this.end(false)
    else this.endConsumers(false)
  }

  private endConsumers(failed: boolean): void {
    for (const consumer of this.consumersByTag.values()) {
      this.removeConsumer(consumer)
      consumer.subscription?.cancel(failed)
    }
    this.stopReplies()
  }

  /** Ends all that it has: consumers first, so that what they held goes to others. `failed`: the client did not say goodbye. */
  end(failed: boolean): void {
    this.endConsumers(failed)
    this.publishing.drop()
    this.transaction?.rollback()
    this.transaction = undefined
    this.unacked.takeUpTo(0, (delivery, { queue }) => queue.release(delivery, failed || countsClose(this.connection, queue)))
  }
}
