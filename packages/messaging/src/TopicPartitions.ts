/**
 * The port to the partitions of stored topics, whichever node of the cluster has them. A node alone has them all.
 */
import { topicOf } from "@effectmq/metadata/core/Image"
import { has, ownerOf } from "@effectmq/metadata/core/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { NodeCallFailed } from "@effectmq/network/NodeCallFailed"
import * as NodeRpc from "@effectmq/network/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/NodeRpcPeers"
import { NodeTransport } from "@effectmq/network/NodeTransport"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { partitionChannel, PartitionRefused, PartitionRpcs } from "@effectmq/schemas/rpc/PartitionRpcs"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { StorageError, type OffsetOutOfRange, type StorageErrorReason } from "@effectmq/storage/StorageError"
import { shardOptionsOf } from "@effectmq/storage/TopicShard"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Runtime from "effect/Runtime"
import * as Schedule from "effect/Schedule"
import { type RemoteCalls, RemoteShard } from "./cluster/RemoteShard.js"

export interface TopicPartitionsService {
  /** Whether this node has the partition. */
  has(topic: Topic, partition: number): boolean
  /** Of a partition that another node has: for whoever appends to it. */
  appender(topic: Topic, partition: number): Shard
  /** Of a partition that another node has: as it is now, to be read. */
  look(topic: Topic, partition: number): Effect.Effect<Shard, StorageError>
}

export class TopicPartitions extends Context.Tag("@effectmq/messaging/TopicPartitions")<
  TopicPartitions,
  TopicPartitionsService
>() {}

const connected = NodeRpcPeers.peers(PartitionRpcs, partitionChannel)
type Calls = ReturnType<Effect.Effect.Success<typeof connected>["at"]>["partitions1"]

/** How long a node that is not there is waited for. */
const awayMsMax = 10_000
const againMs = 250

/** Nothing was done, and another try may do better. */
class NotThere extends StorageError {}

const away = (message: string) => new NotThere({ reason: "io", message })

const failureOf = (error: PartitionRefused | NodeCallFailed): StorageError => {
  if (error._tag === "PartitionRefused") {
    if (error.reason === "elsewhere") return away(error.message)
    const reason = error.reason === "trimmed" ? "closed" : (error.reason as StorageErrorReason)
    return new StorageError({ reason, message: error.message })
  }
  const isSent = error.reason !== "unreachable" && error.reason !== "overloaded"
  return isSent ? new StorageError({ reason: "io", message: error.message }) : away(error.message)
}

const refusalOf = (error: StorageError | OffsetOutOfRange): PartitionRefused =>
  error._tag === "StorageError"
    ? new PartitionRefused({ reason: error.reason, message: error.message })
    : new PartitionRefused({ reason: "trimmed", message: `offset ${error.offset} is not there` })

/** Answers their base offsets. Nothing is appended behind a batch that is refused. */
const appendAll = (shard: Shard, batches: ReadonlyArray<Uint8Array>): Effect.Effect<ReadonlyArray<number>, StorageError> =>
  Effect.async((resume) => {
    const baseOffsets: Array<number> = []
    const done: AppendCallback = (error, baseOffset) => {
      if (error !== undefined) resume(Effect.fail(error))
      else if (baseOffsets.push(baseOffset) === batches.length) resume(Effect.succeed(baseOffsets))
    }
    for (const batch of batches) if (shard.append(batch, done) < 0) break
    if (batches.length === 0) resume(Effect.succeed(baseOffsets))
  })

/** Lets other nodes use the partitions that this one has. */
const served = Effect.gen(function* () {
  const metadata = yield* Metadata
  const engines = yield* ShardEngines
  const { nodeId } = yield* NodeTransport
  const open = (id: ShardId): Effect.Effect<Shard, PartitionRefused> =>
    Effect.suspend(() => {
      const image = metadata.image()
      const topic = topicOf(image, id.tenant, id.topic)
      if (topic === undefined || id.partition >= topic.partitions || !has(image, nodeId, topic, id.partition)) {
        const message = `node ${nodeId} does not have partition ${id.partition} of ${id.topic}`
        return Effect.fail(new PartitionRefused({ reason: "elsewhere", message }))
      }
      return Effect.mapError(
        Effect.flatMap(engines.engine(topic.engine), (engine) => engine.open(id, shardOptionsOf(topic))),
        refusalOf
      )
    })
  const using = <A>(
    { partition, tenant, topic }: ShardId,
    use: (shard: Shard) => Effect.Effect<A, StorageError | OffsetOutOfRange>
  ): Effect.Effect<A, PartitionRefused> =>
    Effect.flatMap(open({ tenant, topic, partition }), (shard) => Effect.mapError(use(shard), refusalOf))
  const handlers = PartitionRpcs.toLayer({
    "partitions1.Append": ({ batches, ...id }) =>
      using(id, (shard) => Effect.map(appendAll(shard, batches), (baseOffsets) => ({ baseOffsets }))),
    "partitions1.Ends": (id) =>
      using(id, (shard) =>
        Effect.succeed({
          startOffset: shard.startOffset(),
          committedOffset: shard.committedOffset(),
          sizeBytes: shard.sizeBytes()
        })
      ),
    "partitions1.Read": ({ bytesMax, fromOffset, keyPatterns, ...id }) =>
      using(id, (shard) => shard.read(fromOffset, { bytesMax, keyPatterns })),
    "partitions1.OffsetForTimestamp": ({ timestampMs, ...id }) =>
      using(id, (shard) => Effect.map(shard.offsetForTimestamp(timestampMs), (offset) => ({ offset })))
  })
  yield* Effect.provide(NodeRpc.serve(PartitionRpcs, partitionChannel), yield* Layer.build(handlers))
})

const alone: TopicPartitionsService = {
  has: () => true,
  appender: () => {
    throw new Error("a node alone has every partition")
  },
  look: () => Effect.die(new Error("a node alone has every partition"))
}

const make = Effect.gen(function* () {
  const transport = yield* Effect.serviceOption(NodeTransport)
  if (Option.isNone(transport)) return alone
  const metadata = yield* Metadata
  const { nodeId } = transport.value
  const runFork = Runtime.runFork(yield* Effect.runtime<never>())
  const run = (effect: Effect.Effect<void>) => void runFork(effect)
  yield* Effect.provideService(served, NodeTransport, transport.value)
  const peers = yield* Effect.provideService(connected, NodeTransport, transport.value)

  const call = <A>(
    { partition, tenant, topic: name }: ShardId,
    use: (calls: Calls) => Effect.Effect<A, PartitionRefused | NodeCallFailed>
  ): Effect.Effect<A, StorageError> =>
    Effect.suspend(() => {
      const image = metadata.image()
      const topic = topicOf(image, tenant, name)
      if (topic === undefined) return Effect.fail(new StorageError({ reason: "closed", message: `topic ${name} was deleted` }))
      const owner = ownerOf(image, topic, partition)
      const node = owner === undefined ? undefined : image.nodesById.get(String(owner))
      if (node?.rpcAddress === undefined || node.fencedAtMs !== undefined) {
        return Effect.fail(away(`node ${owner ?? "none"}, which has partition ${partition} of ${name}, is not there`))
      }
      return Effect.mapError(use(peers.at({ nodeId: node.nodeId, address: node.rpcAddress }).partitions1), failureOf)
    })

  const callsOf = (id: ShardId): RemoteCalls => ({
    append: (batches) =>
      Effect.retry(
        call(id, (calls) => Effect.map(calls.Append({ ...id, batches }), ({ baseOffsets }) => baseOffsets)),
        { while: (error) => error instanceof NotThere, schedule: Schedule.spaced(againMs), times: awayMsMax / againMs }
      ),
    read: (fromOffset, options) => call(id, (calls) => calls.Read({ ...id, fromOffset, ...options })),
    offsetForTimestamp: (timestampMs) =>
      call(id, (calls) => Effect.map(calls.OffsetForTimestamp({ ...id, timestampMs }), ({ offset }) => offset))
  })
  const idOf = ({ name, tenant }: Topic, partition: number): ShardId => ({ tenant, topic: name, partition })

  const service: TopicPartitionsService = {
    has: (topic, partition) => has(metadata.image(), nodeId, topic, partition),
    appender: (topic, partition) => {
      const id = idOf(topic, partition)
      return new RemoteShard(id, callsOf(id), run)
    },
    look: (topic, partition) => {
      const id = idOf(topic, partition)
      return Effect.map(
        call(id, (calls) => calls.Ends(id)),
        (ends) => new RemoteShard(id, callsOf(id), run, ends)
      )
    }
  }
  return service
})

export const layer: Layer.Layer<TopicPartitions, never, Metadata | ShardEngines> = Layer.scoped(TopicPartitions, make)
