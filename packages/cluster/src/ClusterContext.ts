/**
 * The cluster that this code runs in: `const { transport } = yield* ClusterContext`. The default is a single node, so it requires nothing.
 *
 * It is read from the surrounding services and is not a service itself. So it cannot disagree with them: a composition that provides a
 * `NodeTransport` is a cluster, and a group's controller sees the transport of its group.
 */
import { NodeTransport, type NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import { Relay, type RelayService } from "@effectmq/network/nodes/relay/Relay"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { ShardGroups, type ShardGroupsService } from "./ShardGroupsPort.js"

export interface ClusterContext {
  /** Connects the nodes, or the shard groups inside a group's controller. undefined on a single node. */
  readonly transport: NodeTransportService | undefined
  /** Forwards client connections to other nodes. undefined on a single node. */
  readonly relay: RelayService | undefined
  /** undefined if the node has one fixed group. */
  readonly groups: ShardGroupsService | undefined
  /** There are no other nodes, and the node has one fixed group. */
  readonly isStandalone: boolean
}

export const ClusterContext: Effect.Effect<ClusterContext> = Effect.map(Effect.context(), (services) => {
  const transport = Option.getOrUndefined(Context.getOption(services, NodeTransport))
  const relay = Option.getOrUndefined(Context.getOption(services, Relay))
  const groups = Option.getOrUndefined(Context.getOption(services, ShardGroups))
  return { transport, relay, groups, isStandalone: transport === undefined && groups === undefined }
})
