/**
 * How a node takes a message of the broker's own, such as a rule's, to the node that has its virtual host.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

export const exchangeChannel = "exchanges/1"

/** Answered when the queues have stored the message, or with why not. */
const PublishToExchange = Rpc.make("PublishToExchange", {
  payload: {
    /** A `Sender` without its permissions. */
    sender: Schema.ObjectKeyword,
    /** The node that is called asks its own authorizer what the sender may do. */
    isLimited: Schema.Boolean,
    exchange: Schema.String,
    routingKey: Schema.String,
    /** A `Content`. */
    content: Schema.ObjectKeyword
  },
  success: Schema.Struct({
    failure: Schema.optional(
      Schema.Struct({
        code: Schema.Literals(["unavailable", "missing", "denied", "invalid"]),
        reason: Schema.String,
        isOutcomeUnknown: Schema.optional(Schema.Boolean),
        deniedPart: Schema.optional(Schema.Literals(["exchange", "routingKey"]))
      })
    )
  })
})

export class ExchangeRpcs extends RpcGroup.make(PublishToExchange) {}
