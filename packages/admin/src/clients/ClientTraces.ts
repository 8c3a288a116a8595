/**
 * Watches a client on all nodes. The node that was asked polls each for what it has recorded.
 *
 * Invariant: a watch that is not polled ends by itself, so a node that dies leaves nothing behind on the others.
 */
import { brokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { type NodeTarget, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { type PollTrace, TraceRpcs, traceChannel } from "@effectmq/schemas/rpc/AdminRpcs"
import { PacketTraces, type PacketWatch } from "@effectmq/network/clients/PacketTraces"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ServerSettings } from "../ServerSettings.js"

const leaseMs = 10_000
const answerMsMax = 2000

export type Poll = typeof PollTrace.payloadSchema.Type

type Recorded = Awaited<ReturnType<PacketWatch["take"]>>

export interface NodeRecord {
  readonly nodeId: number
  /** undefined: the node does not answer, or has too many watches. */
  readonly recorded: Recorded | undefined
}

export class ClientTraces extends Context.Service<
  ClientTraces,
  {
    /** Begins or renews a watch on every node, this one first; answers what they have recorded since the last poll. */
    poll(poll: Poll): Effect.Effect<ReadonlyArray<NodeRecord>>
  }
>()("@effectmq/admin/ClientTraces") {}

export const layer: Layer.Layer<ClientTraces, never, ServerSettings> = Layer.effect(
  ClientTraces,
  Effect.gen(function* () {
    const packets = yield* PacketTraces
    const nodes = yield* brokerNodes
    const { atStart, live } = yield* ServerSettings
    const ownId = atStart.settings["node.id"]
    const leasesById = new Map<string, { readonly watch: PacketWatch; readonly timer: NodeJS.Timeout }>()
    const end = (watchId: string) => {
      const lease = leasesById.get(watchId)
      leasesById.delete(watchId)
      clearTimeout(lease?.timer)
      lease?.watch.close()
    }
    yield* Effect.addFinalizer(() => Effect.sync(() => [...leasesById.keys()].forEach(end)))

    const pollHere = async ({ clientId, isLast, watchId }: Poll): Promise<Recorded | undefined> => {
      let lease = leasesById.get(watchId)
      if (lease === undefined) {
        if (packets === undefined || leasesById.size >= live.current["admin.tracesMax"]) return undefined
        lease = { watch: packets.watch(clientId), timer: setTimeout(end, leaseMs, watchId) }
        leasesById.set(watchId, lease)
      }
      lease.timer.refresh()
      if (isLast) end(watchId)
      return lease.watch.take()
    }
    const handlers = TraceRpcs.toLayer({ PollTrace: (poll) => Effect.promise(async () => (await pollHere(poll)) ?? null) })
    const peers =
      nodes &&
      (yield* NodeRpc.serve(TraceRpcs, traceChannel).pipe(
        Effect.provide(handlers),
        Effect.andThen(NodeRpcPeers.peers(TraceRpcs, traceChannel, { callTimeoutMs: answerMsMax })),
        Effect.provideService(NodeTransport, nodes.transport)
      ))
    const pollThere = (target: NodeTarget, poll: Poll): Effect.Effect<Recorded | undefined> =>
      Effect.match(peers?.at(target).PollTrace(poll) ?? Effect.succeed(null), {
        onSuccess: (recorded) => recorded ?? undefined,
        onFailure: () => undefined
      })

    return {
      poll: (poll) =>
        Effect.gen(function* () {
          const own = { nodeId: ownId, recorded: yield* Effect.promise(() => pollHere(poll)) }
          const others = yield* Effect.forEach(
            nodes?.alive().filter(({ nodeId }) => nodeId !== ownId) ?? [],
            (target) => Effect.map(pollThere(target, poll), (recorded) => ({ nodeId: target.nodeId, recorded })),
            { concurrency: "unbounded" }
          )
          return [own, ...others]
        })
    }
  })
)
