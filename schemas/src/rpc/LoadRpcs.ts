/**
 * The calls with which one node balances the cluster: it asks brokers for their load, and makes them disconnect clients.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { NodeAddress } from "../metadata/Node.js"

export const NodeLoad = Schema.Struct({
  /** The recent traffic of each shard group on this node. A group that has moved is reported by both nodes, and the figures add up. */
  groups: Schema.Array(Schema.Struct({ groupId: Schema.Int, bytesPerSecond: Schema.Int })),
  /** Absent if the node has no clients that could be sent elsewhere. `addresses` is where clients reach the node. */
  clients: Schema.optional(Schema.Struct({ connections: Schema.Int, addresses: Schema.Array(NodeAddress) }))
})
export type NodeLoad = typeof NodeLoad.Type

export const ReportLoad = Rpc.make("ReportLoad", { payload: Schema.Struct({}), success: NodeLoad })

/** Disconnects up to `count` clients and refers them to `addresses`. Answers how many it has disconnected. */
export const RedirectClients = Rpc.make("RedirectClients", {
  payload: Schema.Struct({ count: Schema.Int, addresses: Schema.Array(NodeAddress) }),
  success: Schema.Int
})

export const loadChannel = "load/1"

export class LoadRpcs extends RpcGroup.make(ReportLoad, RedirectClients) {}
