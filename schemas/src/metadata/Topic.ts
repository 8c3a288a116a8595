/**
 * A topic: a named set of partitions with the engine and the promises of their shards.
 */
import * as Schema from "effect/Schema"
import { EngineName } from "../Ids.js"

/** The words of `@effectmq/storage/Shard`: when an append counts as durable. */
export const TopicDurability = Schema.Literals(["fsync", "interval", "os"])
export type TopicDurability = typeof TopicDurability.Type

/** `compact,delete` keeps the newest record of every key, and those only as long as retention says. */
export const TopicCleanup = Schema.Literals(["delete", "compact", "compact,delete"])
export type TopicCleanup = typeof TopicCleanup.Type

/** What one protocol has to say of a topic, under the name that protocol has for it, for instance `message.timestamp.type`. */
export const TopicSetting = Schema.Struct({ key: Schema.String, value: Schema.String })
export type TopicSetting = typeof TopicSetting.Type

/** Names of the settings that this release has a meaning for. */
export const topicSettingName = {
  /** `LogAppendTime`: records have the time of their coming; else that which their producer says. */
  timestampType: "message.timestamp.type",
  /** Largest batch of records that Kafka producers may send. */
  batchBytesMax: "max.message.bytes",
  /** A segment that has grown to this, or is as old as that, is ended: only whole ones are removed or compacted. */
  segmentBytes: "segment.bytes",
  segmentMs: "segment.ms",
  /** How long compaction keeps the record that removes a key. */
  tombstoneRetentionMs: "delete.retention.ms",
  /** How long compaction leaves every record alone. */
  compactionLagMs: "min.compaction.lag.ms",
  /** How long a record waits for compaction at most. */
  compactionLagMaxMs: "max.compaction.lag.ms",
  /** The share of new bytes at which compaction is due. */
  dirtyRatioMin: "min.cleanable.dirty.ratio",
  /** `true` or `false`: whether closed segments go to the tier; else as the broker has it. */
  tier: "remote.storage.enable",
  /** What stays on the node's disk of what is in the tier too; -2: as the broker has it, -1: all. */
  localRetentionMs: "local.retention.ms",
  localRetentionBytes: "local.retention.bytes"
} as const

/** What can be changed later, save that partitions only grow. */
export const topicConfigFields = {
  partitions: Schema.Int,
  /** Oldest age kept, ms; absent keeps all. */
  retentionMs: Schema.optional(Schema.Int),
  /** Bytes kept per partition; absent keeps all. */
  retentionBytes: Schema.optional(Schema.Int),
  cleanup: TopicCleanup,
  durability: TopicDurability,
  /** MQTT messages whose topic matches this filter are appended here; absent binds nothing. Filters of topics may overlap. */
  mqttFilter: Schema.optional(Schema.String),
  /** In the order of their keys, each once; absent where there are none. */
  settings: Schema.optional(Schema.Array(TopicSetting)),
  /** Its partitions have at least so many; absent: as many as the cluster keeps. */
  replicas: Schema.optional(Schema.Int),
  /** The shard group of each partition, 0 where that is not decided yet; absent where the topic was made before nodes shared them. */
  owners: Schema.optional(Schema.Array(Schema.Int)),
  /** The leader epoch at which each partition entered its group; 0 where it has no entry. */
  leaderEpochs: Schema.optional(Schema.Array(Schema.Int))
}

export const TopicConfig = Schema.Struct(topicConfigFields)
export type TopicConfig = typeof TopicConfig.Type

/** A copy of a partition in another shard group than its own. */
export const PartitionCopy = Schema.Struct({
  partition: Schema.Int,
  groupId: Schema.Int,
  /** The partition moves there from this group. Absent: the copy is left over, and is to be removed. */
  from: Schema.optional(Schema.Int),
  /** Nobody serves the partition while its last records are copied. The number tells one such time from the next. */
  sealedAt: Schema.optional(Schema.Int)
})
export type PartitionCopy = typeof PartitionCopy.Type

export const Topic = Schema.Struct({
  tenant: Schema.String,
  name: Schema.String,
  /** Never given twice: a topic deleted and made again under its name has another. */
  topicId: Schema.Int,
  engine: EngineName,
  /** Engines that it was in before, newest first: what they still have of it is moved from there. */
  formerEngines: Schema.optional(Schema.Array(EngineName)),
  ...topicConfigFields,
  copies: Schema.optional(Schema.Array(PartitionCopy)),
  /** By partition, what its moves between groups have added to its leader epoch. */
  epochOffsets: Schema.optional(Schema.Array(Schema.Int)),
  createdAtMs: Schema.Int
})
export type Topic = typeof Topic.Type

/** The setting of a topic that was created for an AMQP stream: the stream's name. */
export const streamSetting = "effectmq.amqp.stream"

export const streamOfTopic = ({ settings }: Pick<Topic, "settings">): string | undefined =>
  settings?.find(({ key }) => key === streamSetting)?.value
