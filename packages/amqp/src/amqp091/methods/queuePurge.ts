/** queue.purge: drops what is ready and answers how many there were. Rights: read. */
import { AmqpError } from "../../codec/ReplyCode.js"
import { auditPurge } from "../../connections/auditPurge.js"
import type { Handler } from "../Handler.js"
import { queueNameOf } from "../names.js"
import { purgeQueue } from "@effectmq/queues/Queue"

export const queuePurge: Handler<"queue.purge"> = (channel, { nowait, queue: given }) => {
  const { connection, host, rights } = channel
  const name = queueNameOf(channel, given)
  const { queue } = host.queueNamed(name, connection)
  if (!rights.read(name)) throw connection.refused("read", `queue '${name}'`)
  if (queue.kind === "stream")
    throw new AmqpError("notImplemented", `queue.purge not supported by stream queue '${name}' in vhost '${host.name}'`)
  channel.whenCurrent(queue, "queue.purge", () => {
    channel.checkAvailable(queue)
    channel.wait(
      (done) =>
        purgeQueue(queue, (messageCount) => {
          if (messageCount === undefined) return done(channel.unavailable(queue))
          auditPurge(channel, name, messageCount)
          done(undefined, () => nowait || channel.send("queue.purge-ok", { messageCount }))
        }),
      "queue.purge"
    )
  })
}
