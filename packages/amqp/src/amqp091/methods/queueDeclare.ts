/**
 * queue.declare. Rights: configure on the queue; for an exchange for dead letters also read on the queue and write on that exchange.
 *
 * A second declaration must ask for the same, else 406; an exclusive queue is for its connection only, else 405. A passive one only asks
 * whether it is there, else 404. The message count is that of the ready ones. A queue that stays unavailable has no count, and gives 404 too.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Channel } from "../Channel.js"
import type { Handler } from "../Handler.js"
import { cleanName, queueNameOf } from "../names.js"
import { replyAddress } from "../../publishing/replies.js"
import { queueToDeclare, visibleQueue } from "../../connections/hostRights.js"
import { whenCounted } from "../../queue/knownCounts.js"

const answer = (channel: Channel, queue: Queue, nowait: boolean): void => {
  channel.lastQueue = queue.name
  if (nowait) return
  channel.wait((done) => {
    whenCounted(channel.host, queue, (counts) => {
      if (counts === undefined) return done(channel.unavailable(queue))
      const fields = { queue: queue.name, messageCount: counts.ready, consumerCount: counts.consumers }
      done(undefined, () => channel.send("queue.declare-ok", fields))
    })
  }, "queue.declare")
}

/** A method that is repeated after it has waited for a right must keep the name for which that right was asked. */
const namesByMethod = new WeakMap<object, string>()

export const queueDeclare: Handler<"queue.declare"> = (channel, method) => {
  const { connection, host } = channel
  const { arguments: given, autoDelete, durable, exclusive, nowait } = method
  const asked = cleanName(method.queue)
  if (asked.startsWith(replyAddress)) {
    declareReply(channel, asked, nowait)
    return
  }
  if (method.passive) {
    answer(channel, visibleQueue(channel, queueNameOf(channel, method.queue)).queue, nowait)
    return
  }
  const name = asked === "" ? (namesByMethod.get(method) ?? `amq.gen-${connection.context.randomName()}`) : asked
  if (asked === "" && channel.rights.learn !== undefined) namesByMethod.set(method, name)
  const declared = { name, durable, autoDelete, arguments: given }
  const definition = queueToDeclare(channel, declared, { isServerNamed: asked === "", isExclusive: exclusive })
  connection.context.counters.queuesDeclared++
  const owner = exclusive ? connection : undefined
  channel.wait(
    (done) =>
      host.declareQueue(definition, owner, connection, (error, hosted) => {
        // The connection has ended while it waited.
        if (exclusive && connection.opened === undefined) host.release(connection)
        done(error, () => hosted !== undefined && answer(channel, hosted.queue, nowait))
      }),
    "queue.declare"
  )
}

/** Asks whether somebody still waits for a reply. The bare name always exists: Spring AMQP detects direct reply-to by it. */
const declareReply = (channel: Channel, name: string, nowait: boolean): void => {
  const { host } = channel
  const isThere = name === replyAddress || channel.replyTaker(name) !== undefined
  if (!isThere) throw new AmqpError("notFound", `no queue '${name}' in vhost '${host.name}'`)
  if (!nowait) channel.send("queue.declare-ok", { queue: name, messageCount: 0, consumerCount: 1 })
}
