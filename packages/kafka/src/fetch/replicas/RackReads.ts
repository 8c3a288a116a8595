/**
 * Fetches of consumers that name their rack [KIP-392]. A leader sends such a consumer to a follower in that rack, and the follower serves it.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { shardGroupCalls } from "@effectmq/cluster/ShardGroupCalls"
import type { ReplicaView } from "@effectmq/cluster/ShardGroups"
import { groupOf, isAlive } from "@effectmq/metadata/core/placement/Groups"
import { type Image, topicWithId } from "@effectmq/metadata/core/image/Image"
import { leaderEpochOf, servingGroupOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { WatermarkRpcs, type WatermarksAnswer, type WatermarksCall, watermarkChannel } from "@effectmq/schemas/rpc/WatermarkRpcs"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import type { Call } from "../../requests/Api.js"
import { Broker, type BrokerService } from "../../cluster/Broker.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import type { FetchEntry } from "../../sessions/FetchSet.js"
import { type EntryRead, readEntry } from "../readEntry.js"
import { epochErrorCode } from "../../topics/leaderEpochs.js"
import { mayRead } from "../../access/rights.js"
import { Topics } from "../../topics/Topics.js"
import { answerWatermarks, watermarksOf } from "./answerWatermarks.js"
import { FollowedGroup, lagMsMax } from "./FollowedGroup.js"
import { diskStartOf, nothingRead, readFollowed } from "./readFollowed.js"
import { Redirects } from "./Redirects.js"

interface RackReadsHost {
  readonly broker: BrokerService
  readonly metadata: MetadataService
  replicaOf(groupId: number): ReplicaView | undefined
  askOwner(call: WatermarksCall): Effect.Effect<WatermarksAnswer>
  fork(effect: Effect.Effect<void>): void
}

/** One partition of a fetch. */
interface RackFetch {
  readonly entry: FetchEntry
  readonly call: Call
  readonly bytesMax: number
  readonly topic: Topic
  readonly group: ShardGroup
  /** The live brokers in the consumer's rack that have a listener for it. */
  readonly nearby: ReadonlyArray<number>
}

const unusableFollower =
  "a consumer keeps returning from the follower in its rack: check that it can reach that node, and that the node has kafka.fetchFromFollowers"

const failed = (errorCode: number): Effect.Effect<EntryRead> => Effect.succeed({ ...nothingRead, errorCode })

const placementOf = (image: Image, entry: FetchEntry, { client: { topics } }: Call) => {
  const topic = entry.topic === "" ? topics.byUuid(entry.topicId) : topics.get(entry.topic)
  if (topic === undefined || entry.index < 0 || entry.index >= topic.partitions) return undefined
  const group = groupOf(image, servingGroupOf(image, topic, entry.index))
  return group && { topic, group }
}

export class RackReader {
  private readonly redirects = new Redirects()
  private readonly followedByEpoch = new Map<string, FollowedGroup>()

  constructor(private readonly host: RackReadsHost) {}

  /** Returns the rack-aware reader for one request. */
  readerFor(rackId: string, { session }: Call): typeof readEntry {
    const { broker, metadata } = this.host
    const nearby = broker.brokers(session).flatMap(({ isFenced, nodeId, rack }) => (rack === rackId && !isFenced ? [nodeId] : []))
    return (entry, call, bytesMax) => {
      // Clients without leader epochs, such as KafkaJS and librdkafka 2.0, would wait for a dead follower for minutes.
      if (entry.leaderEpoch < 0) return readEntry(entry, call, bytesMax)
      const placement = placementOf(metadata.image(), entry, call)
      if (placement === undefined) return readEntry(entry, call, bytesMax)
      const fetch = { entry, call, bytesMax, nearby, ...placement }
      return fetch.group.owner === broker.nodeId ? this.readAsLeader(fetch) : this.readAsFollower(fetch)
    }
  }

  private readAsLeader({ bytesMax, call, entry, group, nearby, topic }: RackFetch): Effect.Effect<EntryRead> {
    const replica = nearby.includes(group.owner) ? undefined : this.host.replicaOf(group.groupId)
    const followers = nearby.filter((nodeId) => group.replicas.includes(nodeId) && replica?.isFollowedBy(nodeId))
    if (replica === undefined || followers.length === 0) return readEntry(entry, call, bytesMax)
    // A read without bytes checks the rights, the epoch and the offset.
    return Effect.flatMap(readEntry(entry, call, 0), (checked) => {
      const { index, offset, partition } = entry
      if (checked.errorCode !== ErrorCode.none || partition === undefined) return Effect.succeed(checked)
      const isReplicated = offset >= diskStartOf(partition.shard) && watermarksOf(replica, partition) !== null
      const key = `${call.session.connection.id}/${topic.topicId}/${index}`
      const follower = followers[(topic.topicId + index) % followers.length]
      const warn = () => call.log("warn", unusableFollower, { clientId: call.clientId, topic: topic.name, follower })
      const position = { offset, hasRecords: checked.hasMore === true }
      if (!isReplicated || !this.redirects.tryRedirect(key, position, performance.now(), warn))
        return readEntry(entry, call, bytesMax)
      return Effect.succeed({
        ...checked,
        hasMore: false,
        preferredReplica: follower
      })
    })
  }

  private readAsFollower({ bytesMax, call, entry, group, nearby, topic }: RackFetch): Effect.Effect<EntryRead> {
    const { broker, metadata } = this.host
    if (!mayRead(call.client, topic)) return failed(ErrorCode.topicAuthorizationFailed)
    if (!isAlive(metadata.image(), group.owner)) return failed(ErrorCode.notLeaderOrFollower)
    const leaderEpoch = leaderEpochOf(metadata.image(), topic, entry.index)
    const epochError = epochErrorCode(leaderEpoch, entry.leaderEpoch)
    if (epochError !== ErrorCode.none) return failed(epochError)
    // Unlike an error, a preferred replica does not depend on the client dropping its earlier preference.
    const toLeader: EntryRead = { ...nothingRead, preferredReplica: group.owner }
    const mayServe = nearby.includes(broker.nodeId) && group.replicas.includes(broker.nodeId) && !metadata.isStale()
    const followed = mayServe ? this.followed(group) : undefined
    if (followed === undefined) return Effect.succeed(toLeader)
    const partition = followed.partitionOf(topic, entry.index, leaderEpoch)
    entry.followReplica(partition)
    if (followed.mustWait(partition, call.session)) return Effect.succeed(nothingRead)
    return Effect.map(readFollowed(partition, entry, call, bytesMax), (read) => read ?? toLeader)
  }

  private followed({ epoch, groupId }: ShardGroup): FollowedGroup | undefined {
    const { followedByEpoch, host } = this
    const key = `${groupId}/${epoch}`
    const known = followedByEpoch.get(key)
    const replica = known === undefined ? host.replicaOf(groupId) : undefined
    if (replica === undefined) return known
    const group = new FollowedGroup({
      replica,
      askOwner: (partitions) => host.askOwner({ groupId, nodeId: host.broker.nodeId, partitions }),
      isCurrent: ({ index, leaderEpoch, topic: { engine, name, tenant, topicId } }) => {
        const image = host.metadata.image()
        const topic = topicWithId(image, tenant, name, topicId)
        return topic?.engine === engine && leaderEpochOf(image, topic, index) === leaderEpoch
      }
    })
    followedByEpoch.set(key, group)
    const untilEmpty: Effect.Effect<void> = Effect.flatMap(group.round, () => {
      if (!group.isEmpty) return untilEmpty
      followedByEpoch.delete(key)
      return Effect.void
    })
    host.fork(untilEmpty)
    return group
  }
}

/**
 * The reader of a node without the option `fetchFromFollowers`. During a rolling restart, a leader with that option may still send consumers
 * here. They are recognised by their current leader epoch, and are sent back, because an error would not end their preference for this node.
 */
export const leaderOnlyReads = Effect.map(Effect.all([Broker, Metadata]), ([{ nodeId }, metadata]) => {
  const read: typeof readEntry = (entry, call, bytesMax) => {
    const image = metadata.image()
    const { group, topic } = placementOf(image, entry, call) ?? {}
    const isFollower = topic !== undefined && group !== undefined && group.owner !== nodeId && isAlive(image, group.owner)
    return isFollower && entry.leaderEpoch === leaderEpochOf(image, topic, entry.index) && mayRead(call.client, topic)
      ? Effect.succeed({ ...nothingRead, preferredReplica: group.owner })
      : readEntry(entry, call, bytesMax)
  }
  return { readerFor: () => (sharesPartitions(metadata.image()) ? read : undefined) }
})

export interface RackReadsService {
  /** Returns undefined if the request needs no other reader than the usual one. */
  readerFor(rackId: string, call: Call): typeof readEntry | undefined
}

export const RackReads = Context.Reference<RackReadsService | undefined>("@effectmq/kafka/RackReads", {
  defaultValue: () => undefined
})

export const makeRackReads = Effect.gen(function* () {
  const [broker, metadata, topics, { groups }] = yield* Effect.all([Broker, Metadata, Topics, ClusterContext])
  if (groups === undefined) return undefined
  const replicaOf = (groupId: number) => groups.replicaOf(groupId)
  const handlers = { GetWatermarks: (call: WatermarksCall) => answerWatermarks(topics, replicaOf(call.groupId), call) }
  const ownerOf = yield* shardGroupCalls({
    local: undefined,
    serve: Effect.flatMap(Layer.build(WatermarkRpcs.toLayer(handlers)), (context) =>
      Effect.provide(NodeRpc.serve(WatermarkRpcs, watermarkChannel), context)
    ),
    peers: NodeRpcPeers.peers(WatermarkRpcs, watermarkChannel, { callTimeoutMs: lagMsMax })
  })
  const fork = yield* FiberSet.makeRuntime<never>()
  return new RackReader({
    broker,
    metadata,
    replicaOf,
    fork: (effect) => fork(Effect.interruptible(effect)),
    askOwner: (call) => {
      const owner = ownerOf(call.groupId)
      return owner === undefined ? Effect.succeed(null) : Effect.catchCause(owner.GetWatermarks(call), () => Effect.succeed(null))
    }
  })
})
