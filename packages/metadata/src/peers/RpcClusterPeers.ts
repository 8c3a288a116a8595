/**
 * `ClusterPeers` over RPC between nodes.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { NodeCallFailed } from "@effectmq/network/nodes/rpc/NodeCallFailed"
import type { NodeRpcClient } from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcBrief from "@effectmq/network/nodes/rpc/NodeRpcBrief"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import type { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { type Heartbeat, metadataChannel, MetadataRpcs } from "@effectmq/schemas/rpc/MetadataRpcs"
import type * as Rpc from "effect/rpc/Rpc"
import type * as RpcGroup from "effect/rpc/RpcGroup"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { ClusterPeers, type MetadataPeer, PeerUnavailable } from "../ClusterPeers.js"

type Client = NodeRpcClient<RpcGroup.Rpcs<typeof MetadataRpcs>>
type BriefClient = NodeRpcBrief.BriefClient<RpcGroup.Rpcs<typeof MetadataRpcs>>

/** Longer than what those that are called wait themselves. */
const callTimeoutMs = 30_000

const notSent = ["unreachable", "overloaded"]

const unavailable = <E>(error: E | NodeCallFailed): Exclude<E, NodeCallFailed> | PeerUnavailable => {
  if (!(error instanceof NodeCallFailed)) return error as Exclude<E, NodeCallFailed>
  const reason = notSent.includes(error.reason) ? "unreachable" : error.reason === "refused" ? "refused" : "broken"
  return new PeerUnavailable({ reason, message: error.message })
}

/** Heartbeats are most of the calls of an idle node, so they are brief calls. */
const peerOf = (client: () => Client, briefClient: () => BriefClient): MetadataPeer => {
  const call = <A, E>(use: (rpc: Client) => Effect.Effect<A, E | NodeCallFailed>) =>
    Effect.mapError(
      Effect.suspend(() => use(client())),
      unavailable<E>
    )
  return {
    submit: (request) => call((rpc) => rpc["metadata1.Submit"](request)),
    readBarrier: call((rpc) => rpc["metadata1.ReadBarrier"]()),
    follow: (request) =>
      Stream.mapError(
        Stream.suspend(() => client()["metadata1.Follow"](request)),
        unavailable
      ),
    heartbeat: (request) =>
      awaitCallback((resume) =>
        briefClient()("metadata1.Heartbeat", request, (failure, answer) =>
          resume(
            failure === undefined
              ? Effect.succeed(answer as Rpc.Success<typeof Heartbeat>)
              : Effect.fail(unavailable<never>(failure))
          )
        )
      ),
    identify: (request) => call((rpc) => rpc["metadata1.Identify"](request)),
    report: call((rpc) => rpc["metadata1.Report"]()),
    status: call((rpc) => rpc["metadata1.Status"]()),
    changeMembership: (request) => call((rpc) => rpc["metadata1.ChangeMembership"](request)),
    transferLeadership: (request) => call((rpc) => rpc["metadata1.TransferLeadership"](request)),
    takeSnapshot: call((rpc) => rpc["metadata1.TakeSnapshot"]()),
    rebuildStore: (request) =>
      Stream.mapError(
        Stream.suspend(() => client()["metadata1.RebuildStore"](request)),
        unavailable
      )
  }
}

export const layer: Layer.Layer<ClusterPeers, never, NodeTransport> = Layer.effect(
  ClusterPeers,
  Effect.gen(function* () {
    const peers = yield* NodeRpcPeers.peers(MetadataRpcs, metadataChannel, { callTimeoutMs })
    const briefPeers = yield* NodeRpcBrief.peers(MetadataRpcs, metadataChannel, { callTimeoutMs })
    return ClusterPeers.of({
      at: (member) =>
        peerOf(
          () => peers.at(member),
          () => briefPeers.at(member)
        )
    })
  })
)
