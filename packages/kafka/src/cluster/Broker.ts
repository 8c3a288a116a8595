/**
 * The brokers as Kafka clients see them: this node and, where nodes share partitions, the others, at the addresses that they have told the
 * cluster.
 */
import { groupOf, isAlive, isOffline, preferredOwnerOf, usualCopiesOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { ownerOf, servesKafka, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ErrorCode } from "../codec/ErrorCode.js"
import { coordinatorOf } from "./GroupSlots.js"
import { configuredAddressOf, type ListenerId, listenerKeyOf } from "./listenerAddresses.js"
import type { KafkaOptions } from "../options/KafkaOptions.js"

export interface BrokerAddress {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly rack?: string | undefined
  /** The cluster has not heard of it for too long: nobody goes there now. */
  readonly isFenced: boolean
}

/** How a client has reached this node. That decides which addresses it is given. */
export interface ClientOrigin {
  readonly connection: Connection
  /** Undefined for the default listeners. */
  readonly listenerName: string | undefined
}

export const listenerOf = ({ connection, listenerName }: ClientOrigin): ListenerId => ({
  name: listenerName,
  kind: connection.transport
})

export interface BrokerService {
  readonly options: Live<KafkaOptions>
  readonly nodeId: number
  clusterId(): string
  /** The rack of this node, if it is part of a cluster and has one. */
  rack(): string | undefined
  /** Where a client that came this way reaches this node again. */
  addressFor(origin: ClientOrigin): { readonly host: string; readonly port: number }
  /** Where a client that came this way reaches every node, by rising number; those it cannot reach are left out. */
  brokers(origin: ClientOrigin): ReadonlyArray<BrokerAddress>
  /** By partition, as a client that came this way is told. */
  leaders(topic: Topic, origin: ClientOrigin): ReadonlyArray<PartitionLeader>
  /** The replicas of a topic that does not choose. */
  replicationFactor(): number
  /** The node that looks after a group, alive or not; undefined while there is none. */
  coordinatorOf(tenant: string, groupId: string): number | undefined
}

/** What a client is told of a partition: the owner and the replicas of its shard group, the preferred leader first. */
export interface PartitionLeader {
  readonly errorCode: number
  readonly leaderId: number
  readonly replicaNodes: ReadonlyArray<number>
  readonly isrNodes: ReadonlyArray<number>
  readonly offlineReplicas: ReadonlyArray<number>
  /** Where that is not the first replica: a broker that stores nothing. */
  readonly preferredLeaderId?: number | undefined
}

interface KnownLeaders {
  /** The brokers that are alive. */
  readonly reached: ReadonlyArray<number>
  readonly leaderByGroup: Map<number | undefined, PartitionLeader>
}

const nobody = -1
const none: ReadonlyArray<number> = []

const firstProcessOf = (image: Image, nodeId: number): number => image.locationsByNode.get(String(nodeId))?.processOf ?? nodeId

const rackOf = (image: Image, nodeId: number): string | undefined => image.locationsByNode.get(String(nodeId))?.rack

const leaderOf = (nodeId: number): PartitionLeader => {
  const replicaNodes = [nodeId]
  return { errorCode: ErrorCode.none, leaderId: nodeId, replicaNodes, isrNodes: replicaNodes, offlineReplicas: none }
}

/** Without a leader clients ask again. `reached`: the brokers that are alive. */
const leaderOfGroup = (image: Image, group: ShardGroup | undefined, reached: ReadonlyArray<number>): PartitionLeader => {
  const { inSync = none, replicas = none, target = none } = group ?? {}
  const replicaNodes = [...new Set([...target, ...replicas])]
  const offlineReplicas = replicaNodes.filter((nodeId) => !isAlive(image, nodeId))
  const isrNodes = inSync.filter((nodeId) => isAlive(image, nodeId))
  const isLed = group !== undefined && reached.includes(group.owner) && !isOffline(image, group)
  return {
    errorCode: isLed ? ErrorCode.none : ErrorCode.leaderNotAvailable,
    leaderId: isLed ? group.owner : nobody,
    replicaNodes,
    isrNodes,
    offlineReplicas,
    preferredLeaderId: group && preferredOwnerOf(group)
  }
}

export class Broker extends Context.Service<Broker, BrokerService>()("@effectmq/kafka/cluster/Broker") {}

export const layer = (options: Live<KafkaOptions>): Layer.Layer<Broker, never, Metadata> =>
  Layer.effect(
    Broker,
    Effect.gen(function* () {
      const metadata = yield* Metadata
      const runFork = Effect.runForkWith(yield* Effect.context<never>())
      const { nodeId } = options.current
      const addressFor: BrokerService["addressFor"] = (origin) => {
        const { host, port } = configuredAddressOf(options.current, listenerOf(origin))
        return { host: host ?? origin.connection.localAddress ?? "127.0.0.1", port: port ?? origin.connection.localPort }
      }
      const reportedGaps = new Set<string>()
      const reportMissingListener = (otherId: number, listener: string): void => {
        const gap = `node ${otherId} has no listener ${listener}`
        if (reportedGaps.has(gap)) return
        reportedGaps.add(gap)
        runFork(Effect.logWarning(`${gap}, so the clients of that listener cannot reach its partitions and groups`))
      }
      // Racks change how clients assign partitions, which helps only if they can fetch from followers.
      const shownRackOf: typeof rackOf = options.current.fetchFromFollowers === true ? rackOf : () => undefined
      const own = leaderOf(nodeId)
      const brokers: BrokerService["brokers"] = (origin) => {
        const image = metadata.image()
        const ownAddress = addressFor(origin)
        const found: Array<BrokerAddress> = [{ nodeId, ...ownAddress, rack: shownRackOf(image, nodeId), isFenced: false }]
        if (!sharesPartitions(image)) return found
        const listener = listenerKeyOf(listenerOf(origin))
        for (const node of image.nodesById.values()) {
          if (node.nodeId === nodeId) continue
          const address = node.addresses.find((one) => one.listener === listener)
          if (address === undefined) {
            if (servesKafka(node)) reportMissingListener(node.nodeId, listener)
            continue
          }
          // The processes of one node listen on the same addresses, so the client reaches them all at the host that it came to.
          const host = firstProcessOf(image, node.nodeId) === firstProcessOf(image, nodeId) ? ownAddress.host : address.host
          found.push({
            nodeId: node.nodeId,
            host,
            port: address.port,
            rack: shownRackOf(image, node.nodeId),
            isFenced: node.fencedAtMs !== undefined
          })
        }
        return found.sort((left, right) => left.nodeId - right.nodeId)
      }
      /** A Metadata request asks for the leaders of one topic after the other. They depend on the client's listener alone. */
      const leadersByImage = new WeakMap<Image, Map<string, KnownLeaders>>()
      const leadersFor = (image: Image, origin: ClientOrigin): KnownLeaders => {
        const listener = listenerKeyOf(listenerOf(origin))
        const byListener = leadersByImage.get(image) ?? new Map<string, KnownLeaders>()
        const known = byListener.get(listener)
        if (known !== undefined) return known
        const reached = brokers(origin).flatMap(({ isFenced, nodeId }) => (isFenced ? [] : [nodeId]))
        const leaders: KnownLeaders = { reached, leaderByGroup: new Map() }
        leadersByImage.set(image, byListener.set(listener, leaders))
        return leaders
      }
      return Broker.of({
        options,
        nodeId,
        clusterId: () => metadata.image().cluster?.clusterId ?? "",
        rack: () => rackOf(metadata.image(), nodeId),
        addressFor,
        brokers,
        leaders: (topic, origin) => {
          const image = metadata.image()
          if (!sharesPartitions(image)) return Array.from({ length: topic.partitions }, () => own)
          const { leaderByGroup, reached } = leadersFor(image, origin)
          return Array.from({ length: topic.partitions }, (_, partition) => {
            const groupId = ownerOf(image, topic, partition)
            const leader = leaderByGroup.get(groupId) ?? leaderOfGroup(image, groupOf(image, groupId), reached)
            leaderByGroup.set(groupId, leader)
            return topic.engine === "memory" && leader.leaderId !== nobody ? leaderOf(leader.leaderId) : leader
          })
        },
        replicationFactor: () => usualCopiesOf(metadata.image()) ?? 1,
        coordinatorOf: (tenant, groupId) => coordinatorOf(metadata.image(), nodeId, tenant, groupId)
      })
    })
  )
