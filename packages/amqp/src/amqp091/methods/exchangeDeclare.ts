/**
 * exchange.declare. Rights: configure on the exchange; for an alternate exchange also read on it and write on the alternate.
 *
 * A second declaration must ask for the same, else 406. A passive one only asks whether it is there, else 404.
 */
import type { Handler } from "../Handler.js"
import { cleanName } from "../names.js"
import { checkExchangeDeclare } from "../../connections/hostRights.js"

export const exchangeDeclare: Handler<"exchange.declare"> = (channel, method) => {
  const { connection, host, rights } = channel
  const { autoDelete, durable, internal, nowait, passive, type, arguments: given } = method
  const name = cleanName(method.exchange)
  const answer = () => nowait || channel.send("exchange.declare-ok", {})
  if (passive) {
    if (!rights.configure(name, "exchange") && !rights.write(name, "exchange") && !rights.read(name, "exchange"))
      throw connection.refused("configure", `exchange '${name}'`)
    host.exchangeNamed(name)
    answer()
    return
  }
  checkExchangeDeclare(channel, name, given)
  const declaration = { name, type, durable, autoDelete, internal, arguments: given }
  channel.wait((done) => host.declareExchange(declaration, (error) => done(error, answer)), "exchange.declare")
}
