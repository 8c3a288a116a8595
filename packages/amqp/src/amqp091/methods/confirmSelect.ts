/** confirm.select: publishes are numbered from 1 and each is confirmed. Not together with transactions. */
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Handler } from "../Handler.js"

export const confirmSelect: Handler<"confirm.select"> = (channel, { nowait }) => {
  if (channel.transaction !== undefined) throw new AmqpError("preconditionFailed", "cannot switch from tx to confirm mode")
  channel.enableConfirms()
  if (!nowait) channel.send("confirm.select-ok", {})
}
