/**
 * The call with which nodes agree on the seed of their TLS ticket keys.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

/** `secret` is 32 random bytes in hexadecimal. It yields a ticket key only together with a listener's private key, which never travels. */
export const TicketSeed = Schema.Struct({
  createdAtMs: Schema.Int,
  secret: Schema.String.check(Schema.isPattern(/^[0-9a-f]{64}$/))
})
export type TicketSeed = typeof TicketSeed.Type

/** Offers the caller's seed. Answers the seed that the called node uses afterwards. */
export const ExchangeTicketSeed = Rpc.make("ExchangeTicketSeed", { payload: TicketSeed, success: TicketSeed })

export const ticketChannel = "tickets/1"

export class TicketRpcs extends RpcGroup.make(ExchangeTicketSeed) {}
