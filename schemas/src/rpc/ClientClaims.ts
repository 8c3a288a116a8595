/**
 * What shard groups ask each other about MQTT client ids. Each payload names its call in `is`. The claims themselves are in `ClientDirectory`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { quicklyChecked } from "../json/CheckedJson.js"

export const claimsChannel = "clients/2"

const named = { tenant: Schema.String, clientId: Schema.String }

/** When somebody was last connected to the session that is left; 0: there is none. `isEnding`: the end of a session is not durable yet. */
const Found = Schema.Struct({ seenAtMs: Schema.Number, isEnding: Schema.optional(Schema.Boolean) })
export type Found = typeof Found.Type

/**
 * From the keeper, to all others. A connection whose session does not outlive it is ended before the answer, and so is all there is where
 * the client wants nothing of it.
 */
const Find = Rpc.make("find", { payload: { is: Schema.Literal("find"), ...named, isClean: Schema.Boolean }, success: Found })
export type Find = typeof Find.payloadSchema.Type

/** From the keeper, to the group that the client came to. */
const Look = Rpc.make("look", { payload: { is: Schema.Literal("look"), ...named }, success: Found })
export type Look = typeof Look.payloadSchema.Type

/** Another group has a newer session. */
const Drop = Rpc.make("drop", { payload: { is: Schema.Literal("drop"), ...named }, success: Schema.Boolean })
export type Drop = typeof Drop.payloadSchema.Type

/** From a group that was away: its client ids, with when each was last seen. Of each client the session that was used last stays. */
const Compare = Rpc.make("compare", {
  payload: {
    is: Schema.Literal("compare"),
    tenant: Schema.String,
    sessions: quicklyChecked(Schema.Array(Schema.Tuple([Schema.String, Schema.Number])))
  },
  /** Clients with a newer session at who answers. */
  success: Schema.Struct({ older: Schema.Array(Schema.String) })
})
export type Compare = typeof Compare.payloadSchema.Type
export type Compared = typeof Compare.successSchema.Type

export type ClaimWord = Find | Look | Drop | Compare

export class ClaimRpcs extends RpcGroup.make(Find, Look, Drop, Compare) {}
