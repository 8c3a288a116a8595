/**
 * What shard groups hold: partitions of topics, and virtual hosts.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { groupOf, groupsOf, isAlive, isOffline } from "./Groups.js"
import { hostGroupOf } from "./Placement.js"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { hasQueuesIn, type Image } from "../image/Image.js"
import { isInternalTopic, sharesPartitions } from "./Placement.js"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { partitionCountsByGroup } from "../image/topicSummaries.js"

export interface Holdings {
  /** Each as `topic/partition`, with the tenant before it where that is not the default one. */
  readonly partitions: ReadonlyArray<string>
  /** Tenants with durable exchanges or queues, whose virtual host or one of whose queues is there. */
  readonly virtualHosts: ReadonlyArray<string>
}

const none: Holdings = { partitions: [], virtualHosts: [] }

/** What the node has and no other has, or what is offline without it. */
export const holdingsOf = (image: Image, nodeId: number): Holdings => {
  const isNeeded = (group: ShardGroup) => group.replicas.length === 1 || (isOffline(image, group) && !isAlive(image, nodeId))
  const groups = groupsOf(image).filter((group) => group.replicas.includes(nodeId) && isNeeded(group))
  return holdingsOfGroups(
    image,
    groups.map(({ groupId }) => groupId)
  )
}

export const holdingsOfGroups = (
  image: Image,
  groupIds: ReadonlyArray<number | undefined>,
  counts = (_: Topic) => true
): Holdings => {
  if (!sharesPartitions(image) || groupIds.length === 0) return none
  const partitions: Array<string> = []
  const named = [...partitionCountsByGroup(image).keys()]
  const heldIds = new Set(named.filter((groupId) => groupIds.includes(groupOf(image, groupId)?.groupId)))
  const isHeldId = (groupId: number) => heldIds.has(groupId)
  for (const topic of heldIds.size === 0 ? [] : image.topicsByName.filter(({ owners }) => owners?.some(isHeldId) === true)) {
    if (isInternalTopic(topic.name) || !counts(topic)) continue
    const name = topic.tenant === defaultTenant ? topic.name : `${topic.tenant}:${topic.name}`
    topic.owners?.forEach((groupId, index) => {
      if (isHeldId(groupId)) partitions.push(`${name}/${index}`)
    })
  }

  const tenants = [...image.tenantsById.keys()].filter((tenant) => image.amqpByKey.sizeOf(tenant) > 0)
  const isHeld = (tenant: string) => groupIds.includes(hostGroupOf(image, tenant)) || hasQueuesIn(image, tenant, groupIds)
  return { partitions, virtualHosts: tenants.filter(isHeld) }
}

/** Named in full; the rest is counted. */
const namedMax = 5

const listed = (names: ReadonlyArray<string>): string =>
  names.length <= namedMax ? names.join(", ") : `${names.slice(0, namedMax).join(", ")} and ${names.length - namedMax} more`

/** For operators; empty where there is nothing. */
export const holdingsText = ({ partitions, virtualHosts }: Holdings): string =>
  [
    ...(partitions.length > 0 ? [`partitions ${listed(partitions)}`] : []),
    ...(virtualHosts.length > 0 ? [`AMQP of the tenants ${listed(virtualHosts)}`] : [])
  ].join("; ")
