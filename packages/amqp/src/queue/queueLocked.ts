/**
 * The refusal for a connection that asks for the exclusive queue of another one.
 */
import { AmqpError } from "../codec/ReplyCode.js"

export const queueLocked = (hostName: string, name: string): AmqpError =>
  new AmqpError(
    "resourceLocked",
    `cannot obtain exclusive access to locked queue '${name}' in vhost '${hostName}'. It could be originally declared on ` +
      "another connection or the exclusive property value does not match that of the original declaration."
  )
