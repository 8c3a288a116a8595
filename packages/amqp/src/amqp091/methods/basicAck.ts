/**
 * basic.ack, basic.nack and basic.reject: a delivery is done, or given up, or goes back to its place. What is rejected to be tried again counts
 * towards the delivery limit of a quorum queue; `countsRequeue` says whether basic.nack does.
 *
 * Tags are the channel's, from 1; `multiple` takes all up to the tag, and with tag 0 all there are. A tag that is not open is 406.
 */
import type { Delivery } from "@effectmq/queues/Queue"
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Channel } from "../Channel.js"
import type { Handler } from "../Handler.js"
import { countsRequeue } from "../../queue/returnCounts.js"
import { type Settling, settle } from "../Transaction.js"
import type { Holder } from "../Unacked.js"

const acknowledge = (delivery: Delivery, { queue }: Holder): void => queue.ack(delivery)

const settlerOf =
  ({ connection, transaction }: Channel, asked: Settling) =>
  (delivery: Delivery, holder: Holder, tag: number): void => {
    const how = asked === "requeue" && countsRequeue(connection, holder.queue) ? "retry" : asked
    if (transaction === undefined) settle(holder.queue, delivery, how)
    else transaction.settle(tag, delivery, holder, how)
  }

export const settleTags = (channel: Channel, tag: number, multiple: boolean, how: Settling): void => {
  const { connection, transaction, unacked } = channel
  const before = unacked.size
  const settler = how === "ack" && transaction === undefined ? acknowledge : settlerOf(channel, how)
  const isKnown = multiple ? unacked.takeUpTo(tag, settler) : unacked.take(tag, settler)
  if (!isKnown) throw new AmqpError("preconditionFailed", `unknown delivery tag ${tag}`)
  channel.traces?.settled(tag, multiple, how === "ack" ? "ack" : "nack")
  connection.context.counters.acknowledged += before - unacked.size
  channel.resumeConsumers()
}

export const basicAck: Handler<"basic.ack"> = (channel, { deliveryTag, multiple }) =>
  settleTags(channel, deliveryTag, multiple, "ack")

export const basicNack: Handler<"basic.nack"> = (channel, { deliveryTag, multiple, requeue }) =>
  settleTags(channel, deliveryTag, multiple, requeue ? "requeue" : "reject")

export const basicReject: Handler<"basic.reject"> = (channel, { deliveryTag, requeue }) =>
  settleTags(channel, deliveryTag, false, requeue ? "retry" : "reject")
