/** basic.recover: everything that the channel holds goes back to its queues. Without `requeue`: 540. */
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Channel } from "../Channel.js"
import type { Handler } from "../Handler.js"
import { countsRequeue } from "../../queue/returnCounts.js"

const recover = (channel: Channel, requeue: boolean): void => {
  if (!requeue) throw new AmqpError("notImplemented", "requeue=false")
  // At once, also in a transaction.
  channel.unacked.takeUpTo(0, (delivery, { queue }) => queue.release(delivery, countsRequeue(channel.connection, queue)))
  channel.resumeConsumers()
}

export const basicRecover: Handler<"basic.recover"> = (channel, { requeue }) => {
  recover(channel, requeue)
  channel.send("basic.recover-ok", {})
}

/** The same without an answer. */
export const basicRecoverAsync: Handler<"basic.recover-async"> = (channel, { requeue }) => recover(channel, requeue)
