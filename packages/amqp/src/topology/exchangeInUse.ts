/** The refusal of a deletion with `if-unused`, in RabbitMQ's words. */
import { AmqpError } from "../codec/ReplyCode.js"

export const exchangeInUse = (host: string, exchange: string): AmqpError =>
  new AmqpError("preconditionFailed", `exchange '${exchange}' in vhost '${host}' in use`)
