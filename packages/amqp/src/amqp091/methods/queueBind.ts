/**
 * queue.bind and queue.unbind. Rights: write on the queue, read on the exchange, and on the topic where it is a topic exchange.
 *
 * Binding twice is binding once, and unbinding what is not bound is done already, also where one end is missing.
 * Where queue and key are both empty, the key is the name of the queue as well.
 */
import type { MethodOf } from "../../codec/Methods.js"
import type { Binding } from "../../exchanges/Binding.js"
import type { Channel } from "../Channel.js"
import type { Handler } from "../Handler.js"
import { cleanName, queueNameOf } from "../names.js"
import { bindingToMake, checkBinding, checkNotDefault } from "../../connections/hostRights.js"

const bindingOf = (channel: Channel, method: MethodOf<"queue.bind"> | MethodOf<"queue.unbind">): Binding => {
  const source = cleanName(method.exchange)
  checkNotDefault(source)
  const destination = queueNameOf(channel, method.queue)
  const routingKey = method.queue === "" && method.routingKey === "" ? destination : method.routingKey
  return { source, destination, destinationKind: "queue", routingKey, arguments: method.arguments }
}

export const queueBind: Handler<"queue.bind"> = (channel, method) => {
  const binding = bindingToMake(channel, bindingOf(channel, method))
  const answer = () => method.nowait || channel.send("queue.bind-ok", {})
  channel.wait((done) => channel.host.bind(binding, (error) => done(error, answer)), "queue.bind")
}

export const queueUnbind: Handler<"queue.unbind"> = (channel, method) => {
  const binding = bindingOf(channel, method)
  checkBinding(channel, binding)
  channel.wait(
    (done) => channel.host.unbind(binding, (error) => done(error, () => channel.send("queue.unbind-ok", {}))),
    "queue.unbind"
  )
}
