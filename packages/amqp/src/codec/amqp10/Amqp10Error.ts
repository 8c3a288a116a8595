/**
 * What a client did wrong, as an error condition [AMQP-1.0 2.8.14], and how much ends with it.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { AmqpError, type ReplyCodeName } from "../ReplyCode.js"
import { composite } from "./Composite.js"
import { BrokenFrame } from "./Frames.js"
import type { Condition } from "./generated/Composites.js"
import type { Pairs, Value } from "./Value.js"

export type ErrorScope = "link" | "session" | "connection"

/** With the rest of its frame, a description must fit the smallest frame that a peer may ask for. */
const descriptionBytesMax = 360

export class Amqp10Error extends Error {
  constructor(
    readonly condition: Condition,
    description: string,
    readonly scope: ErrorScope = "link",
    readonly info?: Pairs,
    /** For the log, if `description` can quote a message. */
    readonly summary?: string
  ) {
    super(description)
  }

  get value(): Value {
    const { condition, info, message } = this
    const { read } = new TextEncoder().encodeInto(message, new Uint8Array(descriptionBytesMax))
    return composite("error", { condition, description: message.slice(0, read), info })
  }
}

const conditionByCode: Partial<Record<ReplyCodeName, Condition>> = {
  accessRefused: "amqp:unauthorized-access",
  notFound: "amqp:not-found",
  resourceLocked: "amqp:resource-locked",
  preconditionFailed: "amqp:precondition-failed",
  resourceError: "amqp:resource-limit-exceeded",
  notAllowed: "amqp:not-allowed",
  notImplemented: "amqp:not-implemented",
  commandInvalid: "amqp:invalid-field",
  connectionForced: "amqp:connection:forced"
}

/** Virtual hosts and queues fail in 0.9.1's terms. @throws what is a bug */
export const asAmqp10Error = (error: unknown): Amqp10Error => {
  if (error instanceof Amqp10Error) return error
  if (error instanceof AmqpError)
    return new Amqp10Error(conditionByCode[error.codeName] ?? "amqp:internal-error", error.message.replace(/^[A-Z_]+ - /, ""))
  if (error instanceof BrokenFrame) return new Amqp10Error("amqp:connection:framing-error", error.message, "connection")
  if (error instanceof BytesError) return new Amqp10Error("amqp:decode-error", error.message, "connection")
  throw error
}
