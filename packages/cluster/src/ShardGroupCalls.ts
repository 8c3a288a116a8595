/**
 * Calls of one RPC group to the node that owns a shard group. This node's own groups are called directly.
 */
import { isAlive, ownerNodeOf } from "@effectmq/metadata/core/placement/Groups"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { type NodeTarget, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { ClusterContext } from "./ClusterContext.js"

export interface ShardGroupCallsOptions<Local, Remote> {
  readonly local: Local
  /** `NodeRpc.serve` with the same handlers. */
  readonly serve: Effect.Effect<void, never, Scope | NodeTransport>
  /** `NodeRpcPeers.peers`. */
  readonly peers: Effect.Effect<
    { readonly at: (target: NodeTarget) => Remote; readonly retain: (nodeIds: Iterable<number>) => void },
    never,
    Scope | NodeTransport
  >
}

/** The result gives the calls for a shard group; undefined while no node that is alive owns it. */
export const shardGroupCalls = <Local, Remote>(
  options: ShardGroupCallsOptions<Local, Remote>
): Effect.Effect<(shardGroupId: number | undefined) => Local | Remote | undefined, never, Scope | Metadata> =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const { transport } = yield* ClusterContext
    if (transport === undefined) return () => options.local
    const peers = yield* Effect.provideService(Effect.andThen(options.serve, options.peers), NodeTransport, transport)
    // Calls to a node that hangs end when it is fenced.
    const stop = metadata.onChange(({ after, before }) => {
      if (after.nodesById !== before.nodesById)
        peers.retain(Array.from(after.nodesById.keys(), Number).filter((id) => isAlive(after, id)))
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    return (shardGroupId: number | undefined): Local | Remote | undefined => {
      const image = metadata.image()
      const node = ownerNodeOf(image, shardGroupId)
      if (!sharesPartitions(image) || node?.nodeId === transport.nodeId) return options.local
      if (node?.rpcAddress === undefined || node.fencedAtMs !== undefined) return undefined
      return peers.at({ nodeId: node.nodeId, address: node.rpcAddress })
    }
  })
