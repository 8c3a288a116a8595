/**
 * exchange.bind and exchange.unbind: from exchange to exchange. Rights: write on the destination, read on the source.
 */
import type { MethodOf } from "../../codec/Methods.js"
import type { Binding } from "../../exchanges/Binding.js"
import type { Handler } from "../Handler.js"
import { cleanName } from "../names.js"
import { bindingToMake, checkBinding } from "../../connections/hostRights.js"

const bindingOf = (method: MethodOf<"exchange.bind"> | MethodOf<"exchange.unbind">): Binding => {
  const destination = cleanName(method.destination)
  const source = cleanName(method.source)
  return { source, destination, destinationKind: "exchange", routingKey: method.routingKey, arguments: method.arguments }
}

export const exchangeBind: Handler<"exchange.bind"> = (channel, method) => {
  const binding = bindingToMake(channel, bindingOf(method))
  const answer = () => method.nowait || channel.send("exchange.bind-ok", {})
  channel.wait((done) => channel.host.bind(binding, (error) => done(error, answer)), "exchange.bind")
}

export const exchangeUnbind: Handler<"exchange.unbind"> = (channel, method) => {
  const binding = bindingOf(method)
  checkBinding(channel, binding)
  const answer = () => method.nowait || channel.send("exchange.unbind-ok", {})
  channel.wait((done) => channel.host.unbind(binding, (error) => done(error, answer)), "exchange.unbind")
}
