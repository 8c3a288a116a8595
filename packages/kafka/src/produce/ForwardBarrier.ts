/**
 * Keeps the order of a producer with acks=0 that changes over from a partition's former leader to the new one. The first request of a
 * connection in each leader epoch of a partition waits until the other nodes have stored the batches that they were forwarding.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { canServe, ownerNodeOf } from "@effectmq/metadata/core/placement/Groups"
import { leaderEpochOf, ownerOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { KafkaForwardRpcs, kafkaForwardChannel } from "@effectmq/schemas/rpc/KafkaForwardRpcs"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import type { Session } from "../sessions/Session.js"
import { type BatchForwarder, makeBatchForwarder } from "./BatchForwarder.js"

/** A node that does not answer within this time is not waited for. */
const waitMsMax = 10_000

/** Returns undefined if the request need not wait. */
export type ForwardBarrier = (
  session: Session,
  partitions: ReadonlyArray<readonly [Topic, number]>
) => Effect.Effect<void> | undefined

export const makeForwardBarrier = Effect.fnUntraced(function* (forwarder: BatchForwarder | undefined) {
  const { transport } = yield* ClusterContext
  if (forwarder === undefined || transport === undefined) return undefined
  const metadata = yield* Metadata
  const handlers = yield* Layer.build(
    KafkaForwardRpcs.toLayer({
      FinishForwarding: ({ partitions }) =>
        Effect.asVoid(Effect.timeoutOption(Effect.interruptible(forwarder.finish(partitions)), waitMsMax))
    })
  )
  const peers = yield* Effect.provide(NodeRpc.serve(KafkaForwardRpcs, kafkaForwardChannel), handlers).pipe(
    Effect.andThen(NodeRpcPeers.peers(KafkaForwardRpcs, kafkaForwardChannel, { callTimeoutMs: waitMsMax })),
    Effect.provideService(NodeTransport, transport)
  )
  const otherBrokers = () => {
    const image = metadata.image()
    return [...image.nodesById.values()].filter(({ nodeId }) => nodeId !== transport.nodeId && canServe(image, nodeId))
  }
  yield* Effect.acquireRelease(
    Effect.sync(() =>
      metadata.onChange(({ after, before }) => {
        if (after.nodesById !== before.nodesById) peers.retain(otherBrokers().map(({ nodeId }) => nodeId))
      })
    ),
    (stop) => Effect.sync(stop)
  )

  /** For each connection: the leader epoch in which it last wrote to a partition. */
  const epochsBySession = new WeakMap<Session, WeakMap<Topic, Map<number, number>>>()
  const isFirstWrite = (session: Session, topic: Topic, index: number): boolean => {
    const image = metadata.image()
    // Producers learn of a new leader from the metadata, which is before it has opened the partition.
    if (ownerNodeOf(image, ownerOf(image, topic, index))?.nodeId !== transport.nodeId) return false
    const epoch = leaderEpochOf(image, topic, index)
    const epochsByTopic = epochsBySession.get(session) ?? new WeakMap<Topic, Map<number, number>>()
    const epochByIndex = epochsByTopic.get(topic) ?? new Map<number, number>()
    if (epochByIndex.get(index) === epoch) return false
    epochsBySession.set(session, epochsByTopic.set(topic, epochByIndex.set(index, epoch)))
    return true
  }

  const barrier: ForwardBarrier = (session, written) => {
    const partitions = written.flatMap(([topic, index]) =>
      isFirstWrite(session, topic, index) ? [{ topicId: topic.topicId, index }] : []
    )
    if (partitions.length === 0) return undefined
    return Effect.forEach(
      otherBrokers(),
      ({ nodeId, rpcAddress: address = "" }) => Effect.ignore(peers.at({ nodeId, address }).FinishForwarding({ partitions })),
      { concurrency: "unbounded", discard: true }
    )
  }
  return barrier
})

/** The barrier closes after the forwarder, because the new leader must be able to ask a stopping node until that has forwarded everything. */
export const makeForwarding = Effect.gen(function* () {
  const barrierScope = yield* Scope.fork(yield* Effect.scope, "sequential")
  const forwarder = yield* makeBatchForwarder
  return { barrier: yield* Scope.provide(makeForwardBarrier(forwarder), barrierScope), forwarder }
})
