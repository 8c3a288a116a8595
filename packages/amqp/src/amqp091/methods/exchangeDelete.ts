/** exchange.delete: its bindings go with it. What is not there is deleted already. Rights: configure. */
import type { Handler } from "../Handler.js"
import { cleanName } from "../names.js"
import { checkExchangeDelete } from "../../connections/hostRights.js"

export const exchangeDelete: Handler<"exchange.delete"> = (channel, { exchange, ifUnused, nowait }) => {
  const { host } = channel
  const name = cleanName(exchange)
  checkExchangeDelete(channel, name)
  const answer = () => nowait || channel.send("exchange.delete-ok", {})
  channel.wait((done) => host.deleteExchange(name, ifUnused, (error) => done(error, answer)), "exchange.delete")
}
