/**
 * When nodes begin to share partitions, each claims for its group what it stored on its own: partitions with records, and the slots of its virtual hosts
 * and of its consumer groups and transactional ids. Of two nodes that claim the same, the first gets it.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import { nameKey, topicOf } from "@effectmq/metadata/core/image/Image"
import {
  amqpHomesTopic,
  consumerSlot,
  hostSlot,
  isInternalTopic,
  isUndecided,
  offsetsTopic,
  ownerOf,
  slotCount
} from "@effectmq/metadata/core/placement/Placement"
import { hasUndecidedTopic } from "@effectmq/metadata/core/image/topicSummaries"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { headerName } from "@effectmq/schemas/record/Headers"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { cursorsTopic, delayedExchangeTopic, heldTopic, transactionsTopic } from "@effectmq/schemas/ReservedTopics"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { forEachInSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"

const createSlots = (name: string) =>
  Effect.gen(function* () {
    if (topicOf((yield* Metadata).image(), defaultTenant, name) !== undefined) return
    const slots = { tenant: defaultTenant, name, partitions: slotCount, owners: Array.from({ length: slotCount }, () => 0) }
    const create = (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), ...slots, cleanup: "compact" })
    yield* Effect.catchTag(create, "TopicExists", () => Effect.void)
  })

const slottedTopics = [offsetsTopic, transactionsTopic, cursorsTopic, heldTopic]

/** Kafka's keys begin with a version and the name of the group or the transactional id. */
const slotNameOf = (topic: string, key: Buffer): string =>
  topic === cursorsTopic || topic === heldTopic
    ? key.toString("utf8", key.indexOf(":") + 1)
    : key.toString("utf8", 4, 4 + key.readUInt16BE(2))

const delayedTopic = "__delayed"

/** Messages of delayed exchanges wait among MQTT's delayed messages, and only the virtual host's own group can route them. */
const hasExchangeMessages = (engine: ShardEngineService, id: ShardId) =>
  Effect.gen(function* () {
    const shard = yield* engine.open(id, { durability: "fsync", cleanup: "compact" })
    let isFound = false
    yield* replayShard(shard, shard.startOffset(), (batch) =>
      forEachRecord(batch, (record) => {
        isFound ||= record
          .headers()
          .some(({ name, value }) => name === headerName.topic && value?.toString() === delayedExchangeTopic)
      })
    )
    return isFound
  })

/** The partitions of the topic that the shard has data of. */
const heldBy = (engine: ShardEngineService, id: ShardId, topic: Topic) =>
  Effect.gen(function* () {
    if (id.topic === delayedTopic && !(yield* hasExchangeMessages(engine, id))) return []
    if (topic.name === amqpHomesTopic) return [hostSlot(id.tenant, topic.partitions)]
    if (topic.name !== offsetsTopic) {
      if (engine.name !== topic.engine) return topic.formerEngines?.includes(engine.name) === true ? [id.partition] : []
      const shard = yield* openPartitionIn(engine, { ...topic, formerEngines: undefined }, id.partition)
      return shard.committedOffset() > 0 ? [id.partition] : []
    }
    const shard = yield* engine.open(id, { durability: "fsync", cleanup: "compact" })
    const slots = new Set<number>()
    yield* replayShard(shard, shard.startOffset(), (batch) =>
      forEachRecord(batch, ({ key }) => {
        if (key !== undefined) slots.add(consumerSlot(id.tenant, slotNameOf(id.topic, key), topic.partitions))
      })
    )
    return [...slots]
  })

const topicKeyOf = ({ tenant, topic }: ShardId): string => {
  if (topic.startsWith("__amqp.") || topic === delayedTopic) return nameKey(defaultTenant, amqpHomesTopic)
  return slottedTopics.includes(topic) ? nameKey(defaultTenant, offsetsTopic) : nameKey(tenant, topic)
}

export const claimStored = (nodeId: number, hasData = true) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    yield* Effect.forEach([offsetsTopic, amqpHomesTopic], createSlots)
    const image = metadata.image()
    if (!hasData || groupOf(image, nodeId) === undefined) return
    const isAnyUndecided = hasUndecidedTopic(image)
    const held = new Map<Topic, Set<number>>()
    for (const engine of (yield* ShardEngines).all) {
      // A store that is down must not hold up a node that has nothing to claim.
      const ids = engine.isShared === true && !isAnyUndecided ? [] : yield* engine.list
      const unclaimed: Array<readonly [ShardId, Topic]> = []
      yield* visitInSteps("cluster.claim-stored", ids, (id) => {
        const topic = image.topicsByName.get(topicKeyOf(id))
        if (topic === undefined) return
        if (isInternalTopic(topic.name) ? isUndecided(image, topic) : ownerOf(image, topic, id.partition) !== nodeId)
          unclaimed.push([id, topic])
      })
      yield* forEachInSteps("cluster.claim-stored", unclaimed, ([id, topic]) =>
        Effect.map(heldBy(engine, id, topic), (partitions) => {
          for (const partition of partitions) held.set(topic, (held.get(topic) ?? new Set<number>()).add(partition))
        })
      )
    }
    const strays: Array<string> = []
    for (const [{ name, tenant, topicId }, partitions] of held) {
      yield* (yield* Controller).submit({
        _tag: "PlaceTopic",
        ...(yield* stamp),
        tenant,
        name,
        topicId,
        nodeId,
        partitions: [...partitions]
      })
      const owners = topicOf(metadata.image(), tenant, name)?.owners
      for (const partition of partitions) if (owners?.[partition] !== nodeId) strays.push(`${name}/${partition}`)
    }
    if (strays.length === 0) return
    const line = Effect.logWarning("this node has records of partitions that another node owns: they are not served")
    yield* Effect.annotateLogs(line, { count: strays.length, partitions: strays.slice(0, 20).join(", ") })
  })
