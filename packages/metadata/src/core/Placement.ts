/**
 * Which node has which partition of a stored topic.
 *
 * A cluster in which all nodes know of it shares partitions: a topic's are given to the nodes as it is made. What is stored of a partition
 * lies on its node, so that it stays there whether or not the node is alive, and goes to another, empty, only when the node is taken out of
 * the cluster. Partitions in a store that all nodes share go to others as soon as their node is fenced.
 * A node alone has all partitions, and nothing is written down.
 */
import { isAtLeast } from "@effectmq/schemas/metadata/Forms"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Image } from "./Image.js"

type Nodes = Pick<Image, "nodesById">

/** The release that first shared partitions. */
const sharingSince = "0.4.0"

const known = new WeakMap<Image["nodesById"], boolean>()

export const sharesPartitions = ({ nodesById }: Nodes): boolean => {
  if (nodesById.size < 2) return false
  let shares = known.get(nodesById)
  if (shares === undefined) {
    shares = [...nodesById.values()].every(({ version }) => isAtLeast(version, sharingSince))
    known.set(nodesById, shares)
  }
  return shares
}

/** Slots of virtual hosts, in the default tenant: its partitions say which node has them, and nothing is stored in it. */
export const amqpHomesTopic = "__amqp_homes"

/** Slots of consumer groups, in the default tenant too. Kafka's own name: tools that read it find what they know. */
export const offsetsTopic = "__consumer_offsets"

/** Topics that say who has what, and are none that users made. */
export const isInternalTopic = (name: string): boolean => name === amqpHomesTopic || name === offsetsTopic

/** undefined: no node has the partition yet, or any more. */
export const ownerOf = ({ nodesById }: Nodes, { owners }: Pick<Topic, "owners">, partition: number): number | undefined => {
  const owner = owners?.[partition]
  return owner === undefined || owner === 0 || !nodesById.has(String(owner)) ? undefined : owner
}

/** Rises each time the partition goes to another node. */
export const leaderEpochOf = ({ leaderEpochs }: Pick<Topic, "leaderEpochs">, partition: number): number =>
  leaderEpochs?.[partition] ?? 0

/** Whether the node that has the partition is fenced. */
export const isOnLostNode = ({ nodesById }: Nodes, { owners }: Pick<Topic, "owners">, partition: number): boolean =>
  nodesById.get(String(owners?.[partition]))?.fencedAtMs !== undefined

/** Whether no node that is alive has a lower number: this one does what one must do for all. */
export const isFirstAlive = ({ nodesById }: Nodes, nodeId: number): boolean =>
  [...nodesById.values()].every((node) => node.nodeId >= nodeId || node.fencedAtMs !== undefined)

/** Whether this node has the partition. */
export const has = (image: Nodes, nodeId: number, topic: Pick<Topic, "owners">, partition: number): boolean =>
  !sharesPartitions(image) || ownerOf(image, topic, partition) === nodeId

/** Whether a partition has no node although nodes share them. */
export const isUndecided = (image: Nodes, topic: Pick<Topic, "owners" | "partitions">): boolean => {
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

/** A node for each of `count` partitions from `first` on: in turn those that are alive and that Kafka clients reach, where there are any. */
export const spread = ({ nodesById }: Nodes, name: string, first: number, count: number): ReadonlyArray<number> => {
  const alive = [...nodesById.values()].filter(({ fencedAtMs, roles }) => fencedAtMs === undefined && roles.includes("broker"))
  const reached = alive.filter(servesKafka)
  const nodeIds = (reached.length > 0 ? reached : alive).map(({ nodeId }) => nodeId).sort((left, right) => left - right)
  const begin = placementHash(name)
  return Array.from({ length: count }, (_, index) => nodeIds[(begin + first + index) % nodeIds.length] ?? 0)
}
