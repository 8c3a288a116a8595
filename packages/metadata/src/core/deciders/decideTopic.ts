/**
 * Commands on topics. Filters bound to topics may overlap: a message then goes to every topic it matches.
 */
import { checkMirroredTopic } from "./checkMirroredTopic.js"
import { checkMirroredPartitions, checkPartitionCount } from "./checkPartitionCount.js"
import { groupOf } from "../placement/Groups.js"
import { firstEpochOf } from "../placement/Placement.js"
import {
  InvalidField,
  InvalidTopic,
  type MetadataRefusal,
  TopicExists,
  UnknownTenant,
  UnknownTopic
} from "@effectmq/schemas/metadata/MetadataError"
import type { CommandOf } from "@effectmq/schemas/metadata/MetadataCommand"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { Topic, TopicConfig } from "@effectmq/schemas/metadata/Topic"
import * as Result from "effect/Result"
import { type Image, topicOf, topicWithId } from "../image/Image.js"
import { limits } from "../limits.js"
import type { ConfiguredLimits } from "../ConfiguredLimits.js"
import { configuredShareReached } from "./TenantShare.js"
import { type DecideOne, defined, done, refuse } from "./Outcome.js"
import { isOnLostNode, leaderEpochOf, ownerOf, sharesPartitions, spread } from "../placement/Placement.js"
import {
  checkAssignment,
  checkReplicas,
  groupsFor,
  type Placed,
  placeAsAssigned,
  placeOnReplicas,
  replicasOnceAssigned,
  resized
} from "../placement/TopicReplicas.js"
import { checkFilter, checkInt, checkText, checkTopicName, invalid } from "./validate.js"
import { hasStream, withStreams } from "../placement/withStreams.js"

const checkSettings = (settings: TopicConfig["settings"] = []) => {
  if (settings.length > limits.settingsPerTopicMax) {
    return invalid("settings", settings.length, `at most ${limits.settingsPerTopicMax}`)
  }
  for (const { key, value } of settings) {
    const wrong = checkText("settings.key", key, 1) ?? checkText("settings.value", value, 0)
    if (wrong !== undefined) return wrong
  }
  return undefined
}

/** In the order of their keys, the last of each; undefined where there are none. */
const inOrder = (settings: TopicConfig["settings"]): TopicConfig["settings"] => {
  const byKey = new Map(settings?.map((setting) => [setting.key, setting]))
  return byKey.size === 0 ? undefined : [...byKey.values()].sort((left, right) => (left.key < right.key ? -1 : 1))
}

const checkConfig = (config: TopicConfig) =>
  checkInt("retentionMs", config.retentionMs, 1) ??
  checkInt("retentionBytes", config.retentionBytes, 1) ??
  checkFilter("mqttFilter", config.mqttFilter) ??
  checkSettings(config.settings)

const checkOwners = (image: Image, owners: ReadonlyArray<number> | undefined, partitions: number) => {
  if (owners === undefined) return undefined
  if (owners.length !== partitions) return invalid("owners", owners.length, `one for each of ${partitions} partitions`)
  const unknown = owners.find((groupId) => groupId !== 0 && groupOf(image, groupId) === undefined)
  return unknown === undefined ? undefined : invalid("owners", unknown, "shard groups of the cluster")
}

/** The groups of `count` new partitions from `first` on. */
const place = (
  image: Image,
  { assignment, name, owners }: CommandOf<"CreateTopic" | "ConfigureTopic">,
  { count, first, replicas }: { readonly first: number; readonly count: number; readonly replicas: number | undefined },
  configured: ConfiguredLimits | undefined
): Placed | MetadataRefusal => {
  const wrong = checkOwners(image, owners, count) ?? checkAssignment(image, assignment, count, replicas ?? 1)
  if (wrong !== undefined) return wrong
  if (owners !== undefined || count === 0) return { owners: owners ?? [], groups: [] }
  return assignment === undefined
    ? placeOnReplicas(image, name, first, count, replicas, configured)
    : placeAsAssigned(image, assignment, configured)
}

const groupPut = (group: ShardGroup) => ({ _tag: "GroupPut", ...group }) as const

/** The topic's id is the sequence of the event that makes it. */
export const createTopic: DecideOne<"CreateTopic"> = (image, command, _passedMs, configured) => {
  const { tenant, name } = command
  const config = defined({
    partitions: command.partitions ?? 1,
    retentionMs: command.retentionMs,
    retentionBytes: command.retentionBytes,
    cleanup: command.cleanup ?? "delete",
    durability: command.durability ?? "fsync",
    mqttFilter: command.mqttFilter,
    settings: inOrder(command.settings),
    replicas: command.replicas ?? command.assignment?.[0]?.length
  })
  const { partitions, replicas } = config
  const wrong =
    checkTopicName(name) ?? checkPartitionCount(partitions, configured) ?? checkConfig(config) ?? checkReplicas(image, replicas)
  if (wrong !== undefined) return refuse(wrong)
  const placed = place(image, command, { first: 0, count: partitions, replicas }, configured)
  if ("_tag" in placed) return refuse(placed)
  const owners = sharesPartitions(image) ? placed.owners : undefined
  if (!image.tenantsById.has(tenant)) return refuse(new UnknownTenant({ tenant }))
  if (topicOf(image, tenant, name) !== undefined) return refuse(new TopicExists({ tenant, name }))
  const full = configuredShareReached(configured, "topicsMax", { what: "topics", table: image.topicsByName, tenant })
  if (full !== undefined) return refuse(full)
  const topicId = image.version + placed.groups.length + 1
  const engine = command.engine ?? "file"
  const made = defined({ tenant, name, topicId, engine, ...config, owners, createdAtMs: command.atMs })
  const tooLarge = checkMirroredPartitions(image, made)
  if (tooLarge !== undefined) return refuse(tooLarge)
  return Result.succeed({ events: [...placed.groups.map(groupPut), { _tag: "TopicCreated", ...made }], reply: { topicId } })
}

/** null takes away, undefined leaves. */
const patched = <A>(wish: A | null | undefined, now: A | undefined): A | undefined =>
  wish === undefined ? now : (wish ?? undefined)

/** The engine of before is remembered: what is stored there has to be moved. */
const movedTo = (engine: string | undefined, topic: Topic) =>
  engine === undefined || engine === topic.engine
    ? {}
    : {
        engine,
        formerEngines: [topic.engine, ...(topic.formerEngines ?? [])]
          .filter((one, index, all) => one !== engine && all.indexOf(one) === index)
          .slice(0, limits.formerEnginesMax)
      }

const expectedFields = ["topicId", "engine", "retentionMs", "retentionBytes", "cleanup", "durability", "mqttFilter"] as const

const isAsExpected = (topic: Topic, { expected }: CommandOf<"ConfigureTopic">): boolean => {
  if (expected === undefined) return true
  const [actual, wanted] = [topic.settings ?? [], expected.settings ?? []]
  return (
    expectedFields.every((field) => topic[field] === expected[field]) &&
    actual.length === wanted.length &&
    actual.every(({ key, value }, index) => wanted[index].key === key && wanted[index].value === value)
  )
}

export const configureTopic: DecideOne<"ConfigureTopic"> = (image, command, _passedMs, configured) => {
  const { tenant, name } = command
  const topic = topicWithId(image, tenant, name, command.topicId)
  if (topic === undefined) return refuse(new UnknownTopic({ tenant, name }))
  if (!isAsExpected(topic, command))
    return refuse(new InvalidField({ field: "expected", value: name, reason: "the topic was changed concurrently" }))
  const config = defined({
    partitions: command.partitions ?? topic.partitions,
    retentionMs: patched(command.retentionMs, topic.retentionMs),
    retentionBytes: patched(command.retentionBytes, topic.retentionBytes),
    cleanup: command.cleanup ?? topic.cleanup,
    durability: command.durability ?? topic.durability,
    mqttFilter: patched(command.mqttFilter, topic.mqttFilter),
    settings: command.settings === undefined ? topic.settings : inOrder(command.settings),
    replicas: command.replicas ?? topic.replicas ?? (command.assignment && replicasOnceAssigned(image, topic)),
    leaderEpochs: topic.leaderEpochs
  })
  // A topic that is over a lowered limit can still be changed in other ways.
  const wrong =
    (config.partitions === topic.partitions ? undefined : checkPartitionCount(config.partitions, configured)) ??
    checkMirroredPartitions(image, { ...topic, ...config }) ??
    checkConfig(config) ??
    checkReplicas(image, command.replicas) ??
    checkMirroredTopic(image, topic, config, command.mirrorId)
  if (wrong !== undefined) return refuse(wrong)
  if (config.partitions < topic.partitions) {
    return refuse(new InvalidTopic({ name, reason: `it has ${topic.partitions} partitions, and partitions cannot be removed` }))
  }
  const added = config.partitions - topic.partitions
  // A mirror has to follow its source.
  if (added > 0 && command.mirrorId === undefined && hasStream(image, topic))
    return refuse(new InvalidTopic({ name, reason: "it is an AMQP stream, whose consumers read a single partition" }))
  const placed = place(image, command, { first: topic.partitions, count: added, replicas: config.replicas }, configured)
  if ("_tag" in placed) return refuse(placed)
  const owners = topic.owners && [...topic.owners, ...placed.owners]
  const groups = [...placed.groups, ...(command.replicas === undefined ? [] : resized(image, topic, command.replicas))]
  const changed = { tenant, name, ...defined({ ...config, owners }), ...movedTo(command.engine, topic) }
  return done(...groups.map(groupPut), { _tag: "TopicConfigured", ...changed })
}

/** A partition that goes to another group begins a new leader epoch. */
const epochsAfter = (image: Image, topic: Topic, owners: ReadonlyArray<number>): Topic["leaderEpochs"] => {
  const epochs = owners.map((owner, index) => {
    const former = topic.owners?.[index] ?? 0
    return former === 0 || former === owner ? firstEpochOf(topic, index) : leaderEpochOf(image, topic, index) + 1
  })
  return epochs.some((epoch) => epoch > 0) ? epochs : undefined
}

/** What is stored in a group is never taken from it: of two that ask for a partition the first gets it. */
export const placeTopic: DecideOne<"PlaceTopic"> = (image, command) => {
  const { name, nodeId, partitions, sharedEngine, tenant } = command
  const topic = topicWithId(image, tenant, name, command.topicId)
  if (topic === undefined) return refuse(new UnknownTopic({ tenant, name }))
  const wrong = nodeId === undefined ? undefined : checkOwners(image, [nodeId], 1)
  if (wrong !== undefined) return refuse(wrong)
  if (!sharesPartitions(image)) return done()
  const asked = new Set(partitions)
  const fitting = groupsFor(image, topic.replicas)
  const wished =
    nodeId === undefined
      ? withStreams(image, topic, spread(image, name, 0, topic.partitions, fitting?.length === 0 ? undefined : fitting))
      : Array.from({ length: topic.partitions }, (_, index) => (asked.has(index) ? nodeId : 0))
  const movable = new Set(sharedEngine === topic.engine ? partitions : [])
  const owners = wished.map((wish, index) =>
    movable.has(index) && isOnLostNode(image, topic, index) ? wish : (ownerOf(image, topic, index) ?? wish)
  )
  if (owners.every((owner, index) => owner === (topic.owners?.[index] ?? 0))) return done()
  const { topicId, engine, formerEngines, createdAtMs, copies, epochOffsets, ...config } = topic
  return done({ _tag: "TopicConfigured", ...config, owners, ...defined({ leaderEpochs: epochsAfter(image, topic, owners) }) })
}

export const deleteTopic: DecideOne<"DeleteTopic"> = (image, { tenant, name, topicId }) =>
  topicWithId(image, tenant, name, topicId) === undefined
    ? refuse(new UnknownTopic({ tenant, name }))
    : done({ _tag: "TopicDeleted", tenant, name })
