/**
 * The brokers as Kafka clients see them: this node and, where nodes share partitions, the others, at the addresses that they have told the
 * cluster.
 */
import { groupOf, isAlive, isOffline, preferredOwnerOf, usualCopiesOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { kafkaListener, ownerOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ErrorCode } from "../codec/ErrorCode.js"
import { coordinatorOf } from "./GroupSlots.js"
import type { KafkaOptions } from "../options/KafkaOptions.js"

export interface BrokerAddress {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly rack?: string | undefined
  /** The cluster has not heard of it for too long: nobody goes there now. */
  readonly isFenced: boolean
}

export interface BrokerService {
  readonly options: Live<KafkaOptions>
  readonly nodeId: number
  clusterId(): string
  /** The rack of this node, if it is part of a cluster and has one. */
  rack(): string | undefined
  /** Where a client that came this way reaches this node again. */
  addressFor(connection: Connection): { readonly host: string; readonly port: number }
  /** Where a client that came this way reaches every node, by rising number; those it cannot reach are left out. */
  brokers(connection: Connection): ReadonlyArray<BrokerAddress>
  /** By partition, as a client that came this way is told. */
  leaders(topic: Topic, connection: Connection): ReadonlyArray<PartitionLeader>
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
    Effect.map(Metadata, (metadata) => {
      const { nodeId } = options.current
      const addressFor: BrokerService["addressFor"] = ({ localAddress, localPort, transport }) => {
        const { host, port, tlsPort } = options.current.advertised
        const given = transport === "tls" ? tlsPort : port
        return { host: host ?? localAddress ?? "127.0.0.1", port: given ?? localPort }
      }
      // Racks change how clients assign partitions, which helps only if they can fetch from followers.
      const shownRackOf: typeof rackOf = options.current.fetchFromFollowers === true ? rackOf : () => undefined
      const own = leaderOf(nodeId)
      const brokers: BrokerService["brokers"] = (connection) => {
        const image = metadata.image()
        const ownAddress = addressFor(connection)
        const found: Array<BrokerAddress> = [{ nodeId, ...ownAddress, rack: shownRackOf(image, nodeId), isFenced: false }]
        if (!sharesPartitions(image)) return found
        const listener = `${kafkaListener}${connection.transport}`
        for (const node of image.nodesById.values()) {
          const address = node.nodeId === nodeId ? undefined : node.addresses.find((one) => one.listener === listener)
          if (address === undefined) continue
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
      /** A Metadata request asks for the leaders of one topic after the other. They depend on the connection's transport alone. */
      const leadersByImage = new WeakMap<Image, Map<string, KnownLeaders>>()
      const leadersFor = (image: Image, connection: Connection): KnownLeaders => {
        const byTransport = leadersByImage.get(image) ?? new Map<string, KnownLeaders>()
        const known = byTransport.get(connection.transport)
        if (known !== undefined) return known
        const reached = brokers(connection).flatMap(({ isFenced, nodeId }) => (isFenced ? [] : [nodeId]))
        const leaders: KnownLeaders = { reached, leaderByGroup: new Map() }
        leadersByImage.set(image, byTransport.set(connection.transport, leaders))
        return leaders
      }
      return {
        options,
        nodeId,
        clusterId: () => metadata.image().cluster?.clusterId ?? "",
        rack: () => rackOf(metadata.image(), nodeId),
        addressFor,
        brokers,
        leaders: (topic, connection) => {
          const image = metadata.image()
          if (!sharesPartitions(image)) return Array.from({ length: topic.partitions }, () => own)
          const { leaderByGroup, reached } = leadersFor(image, connection)
          return Array.from({ length: topic.partitions }, (_, partition) => {
            const groupId = ownerOf(image, topic, partition)
            const leader = leaderByGroup.get(groupId) ?? leaderOfGroup(image, groupOf(image, groupId), reached)
            leaderByGroup.set(groupId, leader)
            return topic.engine === "memory" && leader.leaderId !== nobody ? leaderOf(leader.leaderId) : leader
          })
        },
        replicationFactor: () => usualCopiesOf(metadata.image()) ?? 1,
        coordinatorOf: (tenant, groupId) => coordinatorOf(metadata.image(), nodeId, tenant, groupId)
      }
    })
  )
