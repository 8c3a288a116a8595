/**
 * What exchanges and queues need of a format of messages. They route by the properties of AMQP 0.9.1, so every format converts to that one.
 */
import type { AmqpMessage } from "./AmqpMessage.js"
import type { Field } from "../codec/FieldTable.js"

/** By name; undefined removes the header. */
export type HeaderFields = ReadonlyMap<string, Field | undefined>

export interface AmqpFormat {
  /** Does not throw for a message that was accepted from a client. */
  to091(message: AmqpMessage): AmqpMessage
  /** The message's properties with these headers, such that `to091` shows them. */
  withHeaders(message: AmqpMessage, headers: HeaderFields, dropsExpiration: boolean): Buffer
  /** `view` is what an interceptor has made of `to091(message)`. Answers the same in this format. */
  changed(message: AmqpMessage, view: AmqpMessage): AmqpMessage
}
