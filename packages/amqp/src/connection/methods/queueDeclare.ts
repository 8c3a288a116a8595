/**
 * queue.declare. Rights: configure on the queue; for an exchange for dead letters also read on the queue and write on that exchange.
 *
 * A second declaration must ask for the same, else 406; an exclusive queue is for its connection only, else 405. A passive one only asks
 * whether it is there, else 404. The message count is that of the ready ones.
 */
import type { MethodOf } from "../../codec/Methods.js"
import { AmqpError } from "../../codec/ReplyCode.js"
import type { QueueDefinition } from "../../exchanges/Definitions.js"
import { typeOf } from "../../exchanges/Equivalence.js"
import type { Queue } from "../../queue/Queue.js"
import type { Channel } from "../Channel.js"
import type { Handler } from "../../internal/Handler.js"
import { checkReserved, cleanName, queueNameOf } from "../names.js"
import { replyAddress } from "../publish.js"

const answer = (channel: Channel, queue: Queue, nowait: boolean): void => {
  channel.lastQueue = queue.name
  if (nowait) return
  channel.whenCurrent(queue, "queue.declare", () => {
    const { consumers, ready } = queue.counts()
    channel.send("queue.declare-ok", { queue: queue.name, messageCount: ready, consumerCount: consumers })
  })
}

const checkTopic = ({ connection, host, rights }: Channel, definition: QueueDefinition): void => {
  const topic = host.foreignTopic(definition)
  if (topic === undefined && typeOf(definition) === "stream" && rights.seeOwnStream?.(definition.name) === false)
    throw connection.refused("read", `topic '${definition.name}'`)
  if (topic !== undefined && rights.seeStream?.(topic) === false) throw connection.refused("read", `topic '${topic.name}'`)
}

const declarePassively = (channel: Channel, { nowait, queue: given }: MethodOf<"queue.declare">): void => {
  const { connection, host, rights } = channel
  const name = queueNameOf(channel, given)
  const { definition, queue } = host.queueNamed(name, connection)
  if (!rights.configure(name) && !rights.write(name) && !rights.read(name))
    throw connection.refused("configure", `queue '${name}'`)
  checkTopic(channel, definition)
  queue.touch()
  answer(channel, queue, nowait)
}

export const queueDeclare: Handler<"queue.declare"> = (channel, method) => {
  const { connection, host, rights } = channel
  const { arguments: given, autoDelete, durable, exclusive, nowait } = method
  const asked = cleanName(method.queue)
  if (asked.startsWith(replyAddress)) {
    declareReply(channel, asked, nowait)
    return
  }
  if (method.passive) {
    declarePassively(channel, method)
    return
  }
  const name = asked === "" ? `amq.gen-${connection.context.randomName()}` : asked
  if (!rights.configure(name)) throw connection.refused("configure", `queue '${name}'`)
  if (asked !== "" && host.topology.queue(name) === undefined) checkReserved("queue", name)
  const deadLetters = given.get("x-dead-letter-exchange")
  if (deadLetters?.type === "S") {
    if (!rights.read(name)) throw connection.refused("read", `queue '${name}'`)
    if (!rights.write(deadLetters.value)) throw connection.refused("write", `exchange '${deadLetters.value}'`)
  }
  const declared = { name, durable, autoDelete, arguments: given }
  const type = typeOf(declared)
  if (asked === "" && (type === "quorum" || type === "stream")) {
    throw new AmqpError("preconditionFailed", `Cannot declare a queue of type ${type} without a name: it cannot be server-named`)
  }
  const definition = exclusive || asked === "" ? declared : host.withDefaultType(declared)
  checkTopic(channel, definition)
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
