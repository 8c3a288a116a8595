/**
 * One basic.consume: takes messages from a queue while the channel has room, and writes them to the client.
 */
import type { ConsumeOptions, Consumer, Delivery, Queue, Subscription } from "@effectmq/queues/Queue"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { DeliverWriter } from "./codec/DeliverWriter.js"
import type { ChannelConnection } from "./ChannelConnection.js"
import type { Holder, Unacked } from "./Unacked.js"

interface ConsumingChannel {
  readonly id: number
  readonly connection: Pick<ChannelConnection<never>, "context" | "deliver">
  readonly unacked: Unacked
  readonly stalled: Set<ChannelConsumer>
  readonly rounds: { delivered(consumer: ChannelConsumer): void } | undefined
  lastDeliveryTag: number
  servedAt: number
  hasRoom(consumer: ChannelConsumer): boolean
  creditLeft(consumer: ChannelConsumer): number
  traceDelivery(message: AmqpMessage, destination: string, isAwaited: boolean): void
  consumerCancelled(consumer: ChannelConsumer, reason: "deleted" | "timeout"): void
}

export class ChannelConsumer implements Consumer, Holder {
  readonly isConsumer = true
  hasTimedOut = false
  subscription: Subscription | undefined = undefined
  options: ConsumeOptions | undefined = undefined
  /** As `Channel.servedAt`. */
  servedAt = 0
  private readonly writer: DeliverWriter

  constructor(
    private readonly channel: ConsumingChannel,
    readonly tag: string,
    readonly queue: Queue,
    readonly noAck = false
  ) {
    this.writer = new DeliverWriter(channel.id, tag)
  }

  hasRoom(): boolean {
    if (this.channel.hasRoom(this)) return true
    this.channel.stalled.add(this)
    return false
  }

  creditLeft(): number {
    return this.channel.creditLeft(this)
  }

  deliver(message: AmqpMessage, redelivered: boolean, delivery: Delivery | undefined): void {
    const { channel } = this
    const tag = ++channel.lastDeliveryTag
    if (delivery !== undefined) channel.unacked.add(tag, delivery, this)
    channel.rounds?.delivered(this)
    this.servedAt = channel.servedAt = channel.connection.context.counters.delivered + 1
    channel.connection.deliver(this.writer, message, channel.id, tag, redelivered)
    channel.traceDelivery(message, this.queue.name, delivery !== undefined)
  }

  cancelled(reason: "deleted" | "timeout"): void {
    this.hasTimedOut ||= reason === "timeout"
    this.channel.consumerCancelled(this, reason)
  }
}
