/**
 * basic.consume: the queue delivers to this channel from now on, consume-ok first.
 *
 * A tag that is in use on the channel ends the connection (530). An empty one is made up. `no_local` has no effect, as in RabbitMQ.
 * From `amq.rabbitmq.reply-to` a channel gets the answers to what it asks, without a queue.
 */
import type { StreamFilter, StreamStart } from "@effectmq/queues/Queue"
import type { FieldTable } from "../../codec/FieldTable.js"
import type { MethodOf } from "../../codec/Methods.js"
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Channel } from "../Channel.js"
import { ChannelConsumer } from "../ChannelConsumer.js"
import type { Handler } from "../Handler.js"
import { queueNameOf } from "../names.js"
import { newReplyName, replyAddress } from "../../publishing/replies.js"
import { streamStartOf } from "../../queue/streamStartOf.js"

export const basicConsume: Handler<"basic.consume"> = (channel, method) => {
  const { connection, host } = channel
  const name = queueNameOf(channel, method.queue)
  const tag = method.consumerTag === "" ? `amq.ctag-${connection.context.randomName()}` : method.consumerTag
  if (channel.consumersByTag.has(tag) || channel.replyTag === tag) {
    throw new AmqpError("notAllowed", `attempt to reuse consumer tag '${tag}'`)
  }
  if (name === replyAddress) {
    takeReplies(channel, tag, method)
    return
  }
  const { queue } = host.queueNamed(name, connection)
  const refusal = channel.refusalToConsume(queue)
  if (refusal !== undefined) throw refusal
  const { noAck, exclusive, nowait, arguments: given } = method
  if (queue.kind === "stream") {
    channel.checkAvailable(queue)
    if (noAck)
      throw new AmqpError("notImplemented", `no_ack is not supported by streams: queue '${name}' in vhost '${host.name}'`)
    if (channel.prefetch === 0) {
      throw new AmqpError(
        "preconditionFailed",
        `consumer prefetch count is not set for stream queue '${name}' in vhost '${host.name}'`
      )
    }
  }
  channel.checkRoomForConsumer(queue)
  const consumer = new ChannelConsumer(channel, tag, queue, noAck)
  consumer.options = {
    noAck,
    exclusive,
    prefetch: noAck ? 0 : channel.prefetch,
    priority: integer(given, "x-priority") ?? 0,
    timeoutMs: integer(given, "x-consumer-timeout"),
    start: queue.kind === "stream" ? startOf(given, connection.receivedAtMs) : undefined,
    filter: queue.kind === "stream" ? filterOf(given) : undefined
  }
  const subscription = queue.consume(consumer, consumer.options)
  const inUse = () => new AmqpError("accessRefused", `queue '${name}' in vhost '${host.name}' in exclusive use`)
  if (subscription === undefined) throw inUse()
  consumer.subscription = subscription
  channel.addConsumer(consumer)
  const answer = () => nowait || channel.send("basic.consume-ok", { consumerTag: tag })
  if (subscription.whenAccepted === undefined) answer()
  else channel.wait((done) => subscription.whenAccepted?.((is) => done(is ? undefined : inUse(), answer)), "basic.consume")
}

const takeReplies = (channel: Channel, tag: string, { noAck, nowait }: MethodOf<"basic.consume">): void => {
  if (channel.replyName !== undefined) throw new AmqpError("preconditionFailed", "reply consumer already set")
  if (!noAck) throw new AmqpError("preconditionFailed", "reply consumer cannot acknowledge")
  channel.takeReplies(tag, newReplyName(channel.connection.context, channel.host))
  if (!nowait) channel.send("basic.consume-ok", { consumerTag: tag })
}

const integer = (given: FieldTable, name: string): number | undefined => {
  const field = given.get(name)
  if (field === undefined) return undefined
  if (typeof field.value === "number" && Number.isInteger(field.value)) return field.value
  throw new AmqpError("preconditionFailed", `invalid arg '${name}': {unacceptable_type,${field.type}}`)
}

/** `x-stream-filter`: one value or several. */
const filterOf = (given: FieldTable): StreamFilter | undefined => {
  const field = given.get("x-stream-filter")
  if (field === undefined) return undefined
  const values = (field.type === "A" ? field.value : [field]).map((one) => (one.type === "S" ? one.value : undefined))
  if (values.includes(undefined)) throw new AmqpError("preconditionFailed", "invalid arg 'x-stream-filter': not text")
  const matchesUnfiltered = given.get("x-stream-match-unfiltered")?.value === true
  return { values: new Set(values as ReadonlyArray<string>), matchesUnfiltered }
}

const startOf = (given: FieldTable, nowMs: number): StreamStart => {
  const field = given.get("x-stream-offset")
  if (field === undefined) return { at: "next" }
  const start = streamStartOf(field, nowMs)
  if (start === undefined) throw new AmqpError("preconditionFailed", `invalid arg 'x-stream-offset': ${String(field.value)}`)
  return start
}
