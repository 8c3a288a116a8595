/**
 * How the shards of a topic are kept, as the metadata say it: the fields of the topic, and those of its settings that storage acts on.
 * Every partition of a topic is opened here, because opening a shard also gives it the options of the caller.
 */
import { byTopicId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import { type Topic, type TopicConfig, topicSettingName } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { compacts, type Shard, type ShardOptions } from "../Shard.js"
import type { ShardEngineService } from "../ShardEngine.js"
import { problemOf, type ShardEnginesService } from "../ShardEngines.js"
import type { StorageError } from "../StorageError.js"

const dayMs = 24 * 60 * 60 * 1000
const mebibyte = 1024 * 1024

/** What holds where a topic does not say, as in Kafka. */
export const topicShardDefaults = {
  segmentMs: 7 * dayMs,
  tombstoneRetentionMs: dayMs,
  compactionLagMs: 0,
  dirtyRatioMin: 0.5
} as const

/** Smaller ones would cost more files than they free space, larger ones more memory for their index. */
const segmentBytesMin = mebibyte
const segmentBytesMax = 1024 * mebibyte

/** Options under which no record is old enough to be compacted. */
export const withoutCompaction = { compactionLagMs: Number.MAX_SAFE_INTEGER, compactionLagMaxMs: undefined } as const

export interface TopicShardOptions extends ShardOptions {
  /** Under `ShardLifecycle`, the shard is opened only while this topic has its name. */
  readonly topicId?: number | undefined
}

export const shardOptionsOf = (topic: TopicConfig & Partial<Pick<Topic, "formerEngines" | "topicId">>): TopicShardOptions => {
  const { cleanup, durability, formerEngines, retentionBytes, retentionMs, settings, topicId } = topic
  const textOf = (name: string): string | undefined => settings?.find(({ key }) => key === name)?.value
  const numberOf = (name: string): number | undefined => {
    const text = textOf(name)
    const value = text === undefined ? Number.NaN : Number(text)
    return value >= 0 ? value : undefined
  }
  const localOf = (name: string) => (textOf(name) === "-1" ? Number.POSITIVE_INFINITY : numberOf(name))
  const tier = textOf(topicSettingName.tier)
  const segmentBytes = numberOf(topicSettingName.segmentBytes)
  return {
    topicId,
    cleanup,
    durability,
    retentionBytes,
    retentionMs,
    formerEngines,
    segmentBytes: segmentBytes && Math.min(Math.max(segmentBytes, segmentBytesMin), segmentBytesMax),
    segmentMs: numberOf(topicSettingName.segmentMs) ?? topicShardDefaults.segmentMs,
    tombstoneRetentionMs: numberOf(topicSettingName.tombstoneRetentionMs) ?? topicShardDefaults.tombstoneRetentionMs,
    compactionLagMs: numberOf(topicSettingName.compactionLagMs) ?? topicShardDefaults.compactionLagMs,
    compactionLagMaxMs: numberOf(topicSettingName.compactionLagMaxMs),
    dirtyRatioMin: numberOf(topicSettingName.dirtyRatioMin) ?? topicShardDefaults.dirtyRatioMin,
    tier: {
      isOn: tier === undefined ? undefined : tier === "true",
      localMs: localOf(topicSettingName.localRetentionMs),
      localBytes: localOf(topicSettingName.localRetentionBytes)
    }
  }
}

export const tombstoneRetentionMsOf = (topic: TopicConfig): number =>
  shardOptionsOf(topic).tombstoneRetentionMs ?? topicShardDefaults.tombstoneRetentionMs

/** A copy of a moving partition has to see every tombstone, however long the copying takes. Otherwise it would keep deleted keys. */
export const isCompactionPaused = ({ cleanup, copies }: Topic, partition: number): boolean =>
  compacts(cleanup) && copies?.some((copy) => copy.partition === partition && copy.from !== undefined) === true

/** Engines keep the options of each shard, so the partitions of a topic share one object. */
const optionsByTopic = new LargeWeakMap<Topic, TopicShardOptions>(byTopicId)

const partitionOptionsOf = (topic: Topic, partition: number): TopicShardOptions => {
  const options = optionsByTopic.get(topic) ?? shardOptionsOf(topic)
  optionsByTopic.set(topic, options)
  return isCompactionPaused(topic, partition) ? { ...options, ...withoutCompaction } : options
}

/** Opens a partition in the given engine. If it is open already, it gets the topic's current options. */
export const openPartitionIn = (
  engine: ShardEngineService,
  topic: Topic,
  partition: number
): Effect.Effect<Shard, StorageError> =>
  engine.open({ tenant: topic.tenant, topic: topic.name, partition }, partitionOptionsOf(topic, partition))

/** Opens a partition in the topic's own engine. */
export const openPartition = (
  engines: ShardEnginesService,
  topic: Topic,
  partition: number
): Effect.Effect<Shard, StorageError> =>
  Effect.flatMap(engines.engine(topic.engine), (engine) => openPartitionIn(engine, topic, partition))

/** Equal for two versions of a topic whose shards have the same options, apart from `isCompactionPaused`. */
export const shardOptionsKey = (topic: Topic): string => JSON.stringify(shardOptionsOf(topic))

/** Why the engine cannot store a topic with this configuration, or undefined if it can. */
export const engineProblemOf = (engines: ShardEnginesService, engine: string, config: Omit<TopicConfig, "partitions">) =>
  problemOf(engines, engine, shardOptionsOf({ ...config, partitions: 1 }))
