/**
 * Which shard group has which partition of a stored topic.
 *
 * Partitions are given to groups as their topic is created, and move between nodes with their group. A reassignment copies one to another group
 * (`PartitionMoves`). It goes to another group, empty, only when its own is retired.
 * One in a store that all nodes share goes to another group as soon as its own is offline. A node alone has all partitions, and nothing
 * is written down.
 */
import {
  type GroupTables,
  generalGroupsOf,
  groupOf,
  groupsOf,
  isImplicit,
  isOffline,
  ownerNodeOf,
  preferredOwnerOf,
  runsSingleJobs
} from "./Groups.js"
import { nameKey, topicOf } from "../image/Image.js"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { type PartitionCopy, streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"
import { auditTopic } from "@effectmq/schemas/ReservedTopics"
import type { Image } from "../image/Image.js"

/** False only for a single node that has never been part of a cluster with shard groups. */
export const sharesPartitions = ({ groupsById, nodesById }: GroupTables): boolean => groupsById.size > 0 || nodesById.size > 1

/** Slots of virtual hosts, in the default tenant: its partitions say which node has them, and nothing is stored in it. */
export const amqpHomesTopic = "__amqp_homes"

/** Slots of consumer groups, in the default tenant too. Kafka's own name: tools that read it find what they know. */
export const offsetsTopic = "__consumer_offsets"

/** With a number behind it, in the default tenant: its partitions name the groups for queues that ask for so many replicas. */
export const queueGroupsTopic = "__effectmq_queues_"

/** Topics in the metadata that no user made. */
export const isInternalTopic = (name: string): boolean =>
  name === amqpHomesTopic || name === offsetsTopic || name === auditTopic || name.startsWith(queueGroupsTopic)

/**
 * The slots of each kind in a new cluster: more than the shard groups of 100 nodes. A cluster keeps the number that it began with, which was 60
 * until release 0.6.0, so the number of an existing cluster is that of its topic's partitions.
 */
export const slotCount = 240

/** The group of a partition; undefined: none has it yet, or any more. */
export const ownerOf = (image: GroupTables, { owners }: Pick<Topic, "owners">, partition: number): number | undefined =>
  groupOf(image, owners?.[partition])?.groupId

/** The leader epoch at which the partition last began anew in a group. From there on every leader has all records of the one before. */
export const firstEpochOf = ({ leaderEpochs }: Pick<Topic, "leaderEpochs">, partition: number): number =>
  leaderEpochs?.[partition] ?? 0

/** Rises each time the partition goes to another group, and with the epoch of its group. */
export const leaderEpochOf = (
  image: GroupTables,
  topic: Pick<Topic, "epochOffsets" | "leaderEpochs" | "owners">,
  partition: number
): number =>
  firstEpochOf(topic, partition) +
  (topic.epochOffsets?.[partition] ?? 0) +
  (image.groupsById.get(String(topic.owners?.[partition]))?.epoch ?? 0)

/** Whether the group that has the partition is offline. */
export const isOnLostNode = (image: GroupTables, { owners }: Pick<Topic, "owners">, partition: number): boolean => {
  const group = groupOf(image, owners?.[partition])
  return group !== undefined && isOffline(image, group)
}

/** The copy that a partition is moving into. */
export const moveOf = ({ copies, owners }: Pick<Topic, "copies" | "owners">, partition: number): PartitionCopy | undefined =>
  copies?.find((copy) => copy.partition === partition && copy.from !== undefined && copy.from === owners?.[partition])

/** Its group, except in the last moment of a move. */
export const servingGroupOf = (
  image: GroupTables,
  topic: Pick<Topic, "copies" | "owners">,
  partition: number
): number | undefined => (moveOf(topic, partition)?.sealedAt === undefined ? ownerOf(image, topic, partition) : undefined)

/** Whether this group has the partition, and may serve it. */
export const has = (image: GroupTables, groupId: number, topic: Pick<Topic, "copies" | "owners">, partition: number): boolean =>
  !sharesPartitions(image) || servingGroupOf(image, topic, partition) === groupId

/** A stream stays with its virtual host. A topic with the name of a queue may be one. */
export const isStream = (image: Image, topic: Topic): boolean =>
  streamOfTopic(topic) !== undefined || image.amqpByKey.has(nameKey(topic.tenant, `queue/${topic.name}`))

/** Whether a partition has no node although nodes share them. */
export const isUndecided = (image: GroupTables, topic: Pick<Topic, "owners" | "partitions">): boolean => {
  if (!sharesPartitions(image)) return false
  for (let index = 0; index < topic.partitions; index++) if (ownerOf(image, topic, index) === undefined) return true
  return false
}

export const kafkaListener = "kafka."

/** Whether Kafka clients reach the node. */
export const servesKafka = ({ addresses }: Pick<NodeState, "addresses">): boolean =>
  addresses.some(({ listener }) => listener.startsWith(kafkaListener))

/** The same number for the same text on every node (FNV-1a). */
export const placementHash = (text: string): number => {
  let hash = 0x811c9dc5
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  return hash >>> 0
}

/** The slot of a tenant's virtual host. */
export const hostSlot = (tenant: string, slots: number): number => placementHash(tenant) % slots

/** The slot of a Kafka consumer group. */
export const consumerSlot = (tenant: string, groupId: string, slots: number): number =>
  placementHash(`${tenant}/${groupId}`) % slots

/** The shard group that stores a consumer group, where nodes share them. */
export const consumerShardGroupOf = (image: Image, tenant: string, groupId: string): number | undefined => {
  const slots = topicOf(image, defaultTenant, offsetsTopic)
  return slots && ownerOf(image, slots, consumerSlot(tenant, groupId, slots.partitions))
}

/** The group of a tenant's virtual host. */
export const hostGroupOf = (image: Image, tenant: string): number | undefined => {
  const slots = topicOf(image, defaultTenant, amqpHomesTopic)
  return slots && ownerOf(image, slots, hostSlot(tenant, slots.partitions))
}

/** A group for each of `count` partitions from `first` on. Nodes take turns, and so do the groups of each. Nodes that serve Kafka are preferred. */
export const spread = (
  image: GroupTables,
  name: string,
  first: number,
  count: number,
  among: ReadonlyArray<ShardGroup> = generalGroupsOf(image)
): ReadonlyArray<number> => {
  const online = among.flatMap((group) => {
    const node = image.nodesById.get(String(preferredOwnerOf(group))) ?? ownerNodeOf(image, group.groupId)
    const isUsable = node !== undefined && (node.roles.includes("broker") || !isImplicit(group))
    return isUsable && !isOffline(image, group) ? [{ group, node }] : []
  })
  // The implicit group of a node that is just joining has one replica.
  const recorded = online.filter(({ group }) => !isImplicit(group))
  const usable = recorded.length > 0 ? recorded : online
  const reached = usable.filter(({ node }) => servesKafka(node) || !node.roles.includes("broker"))
  const byNode = new Map<number, Array<number>>()
  for (const { group, node } of reached.length > 0 ? reached : usable) {
    byNode.set(node.nodeId, [...(byNode.get(node.nodeId) ?? []), group.groupId])
  }
  const turns = [...byNode.values()]
  return Array.from({ length: count }, (_, index) => {
    const turn = placementHash(name) + first + index
    const groupIds = turns[turn % turns.length] ?? []
    return groupIds[Math.floor(turn / turns.length) % groupIds.length] ?? 0
  })
}

/** Whether the node runs the jobs that a cluster needs only once. */
export const hasSingleJobs = (image: Image, nodeId: number): boolean =>
  !sharesPartitions(image) || groupsOf(image).some(({ groupId, owner }) => owner === nodeId && runsSingleJobs(image, groupId))
