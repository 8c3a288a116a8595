/**
 * What the leader of a partition calls on the coordinator of a Kafka share group, which stores how far the group is in that partition.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

const place = {
  tenant: Schema.String,
  groupId: Schema.String,
  topic: Schema.String,
  topicId: Schema.Int,
  partition: Schema.Int,
  leaderEpoch: Schema.Int,
  /** Names the caller's copy of the state. Only the last to have loaded the state may store it. */
  token: Schema.String,
  /** Rises with each call under this token, so that a call that has timed out cannot undo a later one. Absent counts as 0. */
  sequence: Schema.optional(Schema.Int)
}

/** All before `end` is settled, but for `runs`: the offsets `[from, to)`, with their deliveries so far. */
const ShareState = Schema.Struct({
  end: Schema.Int,
  runs: Schema.Array(Schema.Struct({ from: Schema.Int, to: Schema.Int, deliveryCount: Schema.Int }))
})

/** `fenced`: another has loaded the state, or it was reset. */
const ShareRefusal = Schema.Literals(["fenced", "noGroup", "noRoom", "unavailable"])
export type ShareRefusal = typeof ShareRefusal.Type

/** Durable when it is answered. `isCurrent`: the caller's copy was the valid one already. */
export const LoadShare = Rpc.make("LoadShare", {
  payload: { ...place, /** Where a group begins that has no state there. */ firstOffset: Schema.Int },
  success: Schema.Union([ShareRefusal, Schema.Struct({ isCurrent: Schema.Boolean, state: ShareState })])
})
export type LoadShareCall = typeof LoadShare.payloadSchema.Type
export type LoadedShare = typeof LoadShare.successSchema.Type

export const StoreShare = Rpc.make("StoreShare", {
  payload: { ...place, state: ShareState },
  success: Schema.Union([ShareRefusal, Schema.Literal("stored")])
})
export type StoreShareCall = typeof StoreShare.payloadSchema.Type
export type StoredShare = typeof StoreShare.successSchema.Type

export const shareChannel = "shares/1"

export class ShareRpcs extends RpcGroup.make(LoadShare, StoreShare) {}
