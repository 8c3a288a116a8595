/**
 * exchange.bind and exchange.unbind: from exchange to exchange. Rights: write on the destination, read on the source.
 */
import type { MethodOf } from "../../codec/Methods.js"
import type { Binding } from "../../exchanges/Binding.js"
import type { Channel } from "../Channel.js"
import type { Handler } from "../../internal/Handler.js"
import { checkNotDefault, cleanName } from "../names.js"
import { checkSource, withBinder } from "./queueBind.js"

const bindingOf = (channel: Channel, method: MethodOf<"exchange.bind"> | MethodOf<"exchange.unbind">): Binding => {
  const { connection, host, rights } = channel
  const destination = cleanName(method.destination)
  const source = cleanName(method.source)
  checkNotDefault(destination)
  checkNotDefault(source)
  if (!rights.write(destination)) throw connection.refused("write", `exchange '${destination}'`)
  if (method.name === "exchange.bind") host.exchangeNamed(destination)
  checkSource(channel, source, method.routingKey)
  return { source, destination, destinationKind: "exchange", routingKey: method.routingKey, arguments: method.arguments }
}

export const exchangeBind: Handler<"exchange.bind"> = (channel, method) => {
  const binding = bindingOf(channel, method)
  const answer = () => method.nowait || channel.send("exchange.bind-ok", {})
  channel.wait((done) => channel.host.bind(withBinder(channel, binding), (error) => done(error, answer)), "exchange.bind")
}

export const exchangeUnbind: Handler<"exchange.unbind"> = (channel, method) => {
  const binding = bindingOf(channel, method)
  const answer = () => method.nowait || channel.send("exchange.unbind-ok", {})
  channel.wait((done) => channel.host.unbind(binding, (error) => done(error, answer)), "exchange.unbind")
}
