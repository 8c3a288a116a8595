/** tx.select, commit and rollback. Not together with confirms. */
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Channel } from "../Channel.js"
import type { Handler } from "../Handler.js"
import { Transaction } from "../Transaction.js"

const transactionOf = ({ transaction }: Channel): Transaction => {
  if (transaction === undefined) throw new AmqpError("preconditionFailed", "channel is not transactional")
  return transaction
}

export const txSelect: Handler<"tx.select"> = (channel) => {
  if (channel.confirms !== undefined) throw new AmqpError("preconditionFailed", "cannot switch from confirm to tx mode")
  channel.transaction ??= new Transaction(channel)
  channel.send("tx.select-ok", {})
}

export const txCommit: Handler<"tx.commit"> = (channel) => {
  const transaction = transactionOf(channel)
  channel.wait((done) => transaction.commit((error) => done(error, () => channel.send("tx.commit-ok", {}))), "tx.commit")
}

export const txRollback: Handler<"tx.rollback"> = (channel) => {
  transactionOf(channel).rollback()
  channel.send("tx.rollback-ok", {})
}
