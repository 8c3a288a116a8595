/**
 * queue.bind and queue.unbind. Rights: write on the queue, read on the exchange, and on the topic where it is a topic exchange.
 *
 * Binding twice is binding once, and unbinding what is not bound is done already, also where one end is missing.
 * Where queue and key are both empty, the key is the name of the queue as well.
 */
import type { MethodOf } from "../../codec/Methods.js"
import type { Binding } from "../../exchanges/Binding.js"
import { mayWriteTopicOf, sharedExchange } from "../../exchanges/Route.js"
import type { Channel } from "../Channel.js"
import type { Handler } from "../../internal/Handler.js"
import { checkNotDefault, cleanName, queueNameOf } from "../names.js"

export const checkSource = ({ connection, host, rights }: Channel, source: string, routingKey: string): void => {
  if (!rights.read(source)) throw connection.refused("read", `exchange '${source}'`)
  if (
    host.topology.exchange(source)?.declaration.type === "topic" &&
    (!rights.readTopic(source, routingKey) || rights.readKey?.(source, routingKey) === false)
  ) {
    throw connection.refused("read", `topic '${routingKey}' in exchange '${source}'`)
  }
}

/** A binding of `amq.topic` remembers who made it. */
export const withBinder = ({ connection }: Channel, binding: Binding): Binding => {
  const binder = connection.opened?.binder
  return binder === undefined || binding.source !== sharedExchange ? binding : { ...binding, binders: [binder] }
}

const bindingOf = (channel: Channel, method: MethodOf<"queue.bind"> | MethodOf<"queue.unbind">): Binding => {
  const { connection, host, rights } = channel
  const source = cleanName(method.exchange)
  checkNotDefault(source)
  const destination = queueNameOf(channel, method.queue)
  const routingKey = method.queue === "" && method.routingKey === "" ? destination : method.routingKey
  if (!rights.write(destination)) throw connection.refused("write", `queue '${destination}'`)
  if (method.name === "queue.bind" || host.topology.queue(destination) !== undefined) host.queueNamed(destination, connection)
  checkSource(channel, source, routingKey)
  return { source, destination, destinationKind: "queue", routingKey, arguments: method.arguments }
}

export const queueBind: Handler<"queue.bind"> = (channel, method) => {
  const binding = bindingOf(channel, method)
  const queue = channel.host.topology.queue(binding.destination)
  if (queue !== undefined && !mayWriteTopicOf(queue, channel.rights))
    throw channel.connection.refused("write", `topic '${queue.foreignTopic ?? queue.ownTopic}'`)
  const answer = () => method.nowait || channel.send("queue.bind-ok", {})
  channel.wait((done) => channel.host.bind(withBinder(channel, binding), (error) => done(error, answer)), "queue.bind")
}

export const queueUnbind: Handler<"queue.unbind"> = (channel, method) => {
  const binding = bindingOf(channel, method)
  channel.wait(
    (done) => channel.host.unbind(binding, (error) => done(error, () => channel.send("queue.unbind-ok", {}))),
    "queue.unbind"
  )
}
