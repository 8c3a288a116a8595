/**
 * Keeps an AMQP stream and its topic in one shard group where either is placed late: as a node becomes a cluster, or after a group is retired.
 */
import { createHash } from "node:crypto"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { AmqpDefinition } from "@effectmq/schemas/metadata/AmqpDefinition"
import { streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"
import { groupOf } from "./Groups.js"
import { type Image, nameKey, topicOf } from "../image/Image.js"
import { amqpHomesTopic, hostGroupOf, hostSlot, ownerOf } from "./Placement.js"
import { Table } from "../image/Table.js"

/** Names of topics have fewer characters than those of queues. */
export const streamTopicOf = (queue: string): string =>
  /^[A-Za-z0-9._-]{1,249}$/.test(queue) && !/^(__|\.\.?$)/.test(queue)
    ? queue
    : `stream-${createHash("sha256").update(queue).digest("hex").slice(0, 32)}`

/** The argument `x-queue-type: stream` in a field table [AMQP 4.2.5.5]. */
const streamArgument = "\x0cx-queue-typeS\0\0\0\x06stream"

const namesStreamType = (queue: { readonly arguments: string }): boolean =>
  Buffer.from(queue.arguments, "base64").includes(streamArgument)

const streamTopicNames = Table.summary(
  (definitions: ReadonlyArray<AmqpDefinition>) =>
    definitions.flatMap((one) => (one.kind === "queue" && namesStreamType(one) ? [streamTopicOf(one.name)] : [])),
  (parts) => parts.flat()
)

/** The topics of a tenant's streams. It may also return a topic that has the name of another tenant's stream. */
export const streamTopicsOf = (image: Image, tenant: string): ReadonlyArray<Topic> =>
  streamTopicNames(image.amqpByKey).flatMap((name) => topicOf(image, tenant, name) ?? [])

/** The topic that was created for the definition, if that is a stream. */
export const topicMadeFor = (image: Image, tenant: string, definition: AmqpDefinition): Topic | undefined => {
  if (definition.kind !== "queue" || !namesStreamType(definition)) return undefined
  const topic = topicOf(image, tenant, streamTopicOf(definition.name))
  return topic !== undefined && streamOfTopic(topic) === definition.name ? topic : undefined
}

/** Whether AMQP clients use the topic as a stream. */
export const hasStream = (image: Image, topic: Topic): boolean => {
  if (streamOfTopic(topic) !== undefined) return true
  const stored = image.amqpByKey.get(nameKey(topic.tenant, `queue/${topic.name}`))
  return stored?.kind === "queue" && namesStreamType(stored)
}

/** A queue with the name of a topic may be a stream. */
const queueOf = (image: Image, topic: Topic) => {
  const stored = image.amqpByKey.get(nameKey(topic.tenant, `queue/${streamOfTopic(topic) ?? topic.name}`))
  return stored?.kind === "queue" && topic.partitions === 1 ? stored : undefined
}

/** The group that has a queue now. The queues of a retired group begin again in that of the default tenant. */
export const queueGroupOf = (
  image: Image,
  tenant: string,
  placement: { readonly group: number } | undefined
): number | undefined =>
  placement === undefined
    ? hostGroupOf(image, tenant)
    : (groupOf(image, placement.group)?.groupId ?? hostGroupOf(image, defaultTenant))

/** Corrects the groups that `spread` has chosen for the topic's partitions. 0: it waits for its virtual host. */
export const withStreams = (image: Image, topic: Topic, chosen: ReadonlyArray<number>): ReadonlyArray<number> => {
  const slots = topicOf(image, defaultTenant, amqpHomesTopic)
  if (slots === undefined) return chosen
  if (topic === slots) {
    const groups = [...chosen]
    for (const one of image.topicsByName.filter(({ tenant }) => image.amqpByKey.sizeOf(tenant) > 0)) {
      const [queue, owner] = [queueOf(image, one), groupOf(image, ownerOf(image, one, 0))]
      // A dedicated group takes no virtual host, so there the topic only shares its name with a queue.
      if (queue !== undefined && queue.placement === undefined && owner?.isDedicated === false)
        groups[hostSlot(one.tenant, slots.partitions)] = owner.groupId
    }
    return groups
  }
  const queue = topic.replicas === undefined ? queueOf(image, topic) : undefined
  return queue === undefined ? chosen : [queueGroupOf(image, topic.tenant, queue.placement) ?? 0]
}
