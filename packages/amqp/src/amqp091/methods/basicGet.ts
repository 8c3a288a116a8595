/** basic.get: one message, without a consumer; get-ok says how many are left. It counts towards no prefetch. */
import type { Queue } from "@effectmq/queues/Queue"
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Handler } from "../Handler.js"
import { queueNameOf } from "../names.js"
import type { Channel } from "../Channel.js"
import { waitsFor } from "../../connections/Intake.js"

export const basicGet: Handler<"basic.get"> = (channel, { noAck, queue: given }) => {
  const { connection, host, rights } = channel
  const name = queueNameOf(channel, given)
  const { queue } = host.queueNamed(name, connection)
  if (!rights.read(name)) throw connection.refused("read", `queue '${name}'`)
  if (queue.kind === "stream")
    throw new AmqpError("notImplemented", `basic.get not supported by stream queue '${name}' in vhost '${host.name}'`)
  if (queue.kind === "quorum" && queue.settings.singleActiveConsumer) {
    throw new AmqpError(
      "resourceLocked",
      `cannot obtain access to single active consumer queue '${name}' in vhost '${host.name}'`
    )
  }
  channel.whenCurrent(queue, "basic.get", () => get(channel, queue, noAck))
}

/** A client may conclude from get-empty that all work is done. So a queue that seems empty is asked again after a proof of ownership. */
const get = (channel: Channel, queue: Queue, noAck: boolean, isConfirmed = false): void => {
  const { connection } = channel
  channel.checkAvailable(queue)
  channel.wait((done) => {
    queue.get(noAck, (message, redelivered, delivery, left) => {
      if (message === undefined && !isConfirmed) return done(undefined, () => getConfirmed(channel, queue, noAck))
      // The channel has gone meanwhile: the message goes back.
      if (delivery !== undefined && (connection.isClosed || channel.isClosing)) queue.release(delivery, false)
      done(undefined, () => {
        if (message === undefined) {
          channel.send("basic.get-empty", { clusterId: "" })
          return
        }
        const deliveryTag = ++channel.lastDeliveryTag
        if (delivery !== undefined) channel.unacked.add(deliveryTag, delivery, { queue, isConsumer: false })
        const { exchange, routingKey } = message
        channel.send("basic.get-ok", { deliveryTag, redelivered, exchange, routingKey, messageCount: left })
        connection.context.counters.delivered++
        connection.opened?.account?.sent(1, message.bodySize)
        connection.sendContent(channel.id, message)
        channel.traceDelivery(message, queue.name, delivery !== undefined)
        // Further gets would pile up messages that the client does not read.
        if (connection.output.saturated) connection.intake.pause(waitsFor.drain)
      })
    })
  }, "basic.get")
}

const getConfirmed = (channel: Channel, queue: Queue, noAck: boolean): void =>
  channel.wait((done) => {
    const again = () => get(channel, queue, noAck, true)
    channel.host.whenConfirmed(queue, () => done(queue.fault === undefined ? undefined : channel.unavailable(queue), again))
  }, "basic.get")
