/**
 * Answers other nodes' calls with what `LocalPeer` answers. Who a call is from is what the link has proven, not what the call says.
 */
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import type { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { metadataChannel, MetadataRpcs } from "@effectmq/schemas/rpc/MetadataRpcs"
import type { Headers } from "effect/http/Headers"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { rebuildStoreAt } from "../recovery/rebuildStoreAt.js"
import { LocalPeer } from "./LocalPeer.js"

const callerOf = (headers: Headers): number => Number(headers[NodeRpc.nodeHeader])

const handlers = MetadataRpcs.toLayer(
  Effect.map(LocalPeer, ({ peer }) => ({
    "metadata1.Submit": (request) => peer.submit(request),
    "metadata1.ReadBarrier": () => peer.readBarrier,
    "metadata1.Follow": (request, { headers }) => peer.follow({ ...request, nodeId: callerOf(headers) }),
    "metadata1.Heartbeat": (request, { headers }) => peer.heartbeat({ ...request, nodeId: callerOf(headers) }),
    "metadata1.Identify": (_, { headers }) => peer.identify({ nodeId: callerOf(headers) }),
    "metadata1.Report": () => peer.report,
    "metadata1.Status": () => peer.status,
    "metadata1.ChangeMembership": (request) => peer.changeMembership(request),
    "metadata1.TransferLeadership": (request) => peer.transferLeadership(request),
    "metadata1.TakeSnapshot": () => peer.takeSnapshot,
    "metadata1.RebuildStore": (request, { headers }) => rebuildStoreAt(peer, { ...request, nodeId: callerOf(headers) })
  }))
)

/** While it lives, others can call this node. */
export const layer: Layer.Layer<never, never, LocalPeer | NodeTransport> = Layer.effectDiscard(
  Effect.flatMap(LocalPeer, ({ peer }) =>
    NodeRpc.serve(MetadataRpcs, metadataChannel, {
      // Every node sends several heartbeats a second, and answering one waits for nothing.
      shortcuts: { "metadata1.Heartbeat": (request, nodeId) => Effect.runSync(peer.heartbeat({ ...request, nodeId })) }
    })
  )
).pipe(Layer.provide(handlers))
