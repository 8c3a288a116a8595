/** exchange.delete: its bindings go with it. What is not there is deleted already. Rights: configure. */
import type { Handler } from "../../internal/Handler.js"
import { checkNotDefault, checkReserved, cleanName } from "../names.js"

export const exchangeDelete: Handler<"exchange.delete"> = (channel, { exchange, ifUnused, nowait }) => {
  const { connection, host, rights } = channel
  const name = cleanName(exchange)
  checkNotDefault(name)
  checkReserved("exchange", name)
  if (!rights.configure(name)) throw connection.refused("configure", `exchange '${name}'`)
  const answer = () => nowait || channel.send("exchange.delete-ok", {})
  channel.wait((done) => host.deleteExchange(name, ifUnused, (error) => done(error, answer)), "exchange.delete")
}
