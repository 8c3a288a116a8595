/**
 * The configs of a topic as Kafka's tools see them: texts by name. Those that act are here; `passiveConfigs` are taken and change nothing; any
 * other is refused by its name.
 *
 * What the metadata have a field for is kept there, so that it is the same to every protocol; the rest is kept as the topic's settings.
 */
import { EngineName } from "@effectmq/schemas/Ids"
import { type Topic, type TopicConfig, topicSettingName } from "@effectmq/schemas/metadata/Topic"
import { topicShardDefaults } from "@effectmq/storage/TopicShard"
import * as Schema from "effect/Schema"
import type { KafkaOptions } from "../KafkaOptions.js"
import { type ConfigDefinition, type ConfigFields, configType, isWhole, longMax, setting, settingOf } from "./ConfigDefinition.js"
import { durabilityFor, flushMessagesName, flushMsName } from "./flushConfigs.js"
import { passiveConfigs } from "./passiveConfigs.js"

type Texts = ReadonlyMap<string, string>

const limitText = (limit: number | undefined): string => (limit === undefined ? "-1" : String(limit))

const cleanups = ["delete", "compact", "compact,delete"] as const
/** Both orders mean the same. */
const cleanupOf = (text: string): TopicConfig["cleanup"] | undefined => {
  const words = text.split(",").map((word) => word.trim())
  const sorted = [...new Set(words)].sort().join(",")
  return cleanups.find((one) => one === sorted)
}

export const mqttFilterName = "effectmq.mqtt.filter"
const durabilityName = "effectmq.durability"
const aheadMsName = "message.timestamp.after.max.ms"
const behindMsName = "message.timestamp.before.max.ms"
const engineConfigName = "effectmq.engine"
const isEngineName = Schema.is(EngineName)

const whole = (name: string, type: number, fallback: number | string, min: number, max: number | undefined, doc: string) =>
  setting(
    name,
    type,
    String(fallback),
    `a whole number from ${min}${max === undefined ? " on" : ` to ${max}`}`,
    (text) => isWhole(text, min, max),
    doc
  )

const actingConfigs: ReadonlyArray<ConfigDefinition> = [
  {
    name: "cleanup.policy",
    type: configType.list,
    doc: "delete removes old segments, compact keeps the last record of every key, compact,delete does both.",
    fallback: () => "delete",
    read: ({ cleanup }) => cleanup,
    expected: "delete, compact or compact,delete",
    accepts: (text) => cleanupOf(text) !== undefined,
    isSetting: false
  },
  {
    name: "retention.ms",
    type: configType.long,
    doc: "How long records are kept; -1 for ever.",
    fallback: ({ retentionMs }) => limitText(retentionMs),
    read: ({ retentionMs }) => limitText(retentionMs),
    expected: "-1 or a number of milliseconds",
    accepts: (text) => isWhole(text, -1),
    isSetting: false
  },
  {
    name: "retention.bytes",
    type: configType.long,
    doc: "Bytes that are kept of each partition; -1 for all.",
    fallback: () => "-1",
    read: ({ retentionBytes }) => limitText(retentionBytes),
    expected: "-1 or a number of bytes",
    accepts: (text) => isWhole(text, -1),
    isSetting: false
  },
  setting(
    topicSettingName.batchBytesMax,
    configType.int,
    ({ batchBytesMax }) => String(batchBytesMax),
    "a number of bytes up to 16777216",
    (text) => isWhole(text, 0, 16 * 1024 * 1024),
    "Largest batch of records that is taken."
  ),
  setting(
    topicSettingName.timestampType,
    configType.string,
    "CreateTime",
    "CreateTime or LogAppendTime",
    (text) => text === "CreateTime" || text === "LogAppendTime",
    "Whether a record has the time that its producer says (CreateTime) or that of its coming (LogAppendTime)."
  ),
  whole(aheadMsName, configType.long, 3_600_000, 0, undefined, "How far a record's time may be ahead of the broker's clock."),
  whole(behindMsName, configType.long, longMax, 0, undefined, "How far a record's time may be behind the broker's clock."),
  setting(
    topicSettingName.segmentBytes,
    configType.int,
    ({ segmentBytes = 128 * 1024 * 1024 }) => String(segmentBytes),
    "a whole number from 14 to 2147483647",
    (text) => isWhole(text, 14, 2 ** 31 - 1),
    "A segment that has grown to this is ended: only whole ones are removed or compacted. From 1 MiB to 1 GiB."
  ),
  whole(
    topicSettingName.segmentMs,
    configType.long,
    topicShardDefaults.segmentMs,
    1,
    undefined,
    "A segment that has grown for so long is ended: only whole ones are removed or compacted."
  ),
  whole(
    topicSettingName.tombstoneRetentionMs,
    configType.long,
    topicShardDefaults.tombstoneRetentionMs,
    0,
    undefined,
    "How long compaction keeps a record without a value, which removes its key."
  ),
  whole(
    topicSettingName.compactionLagMs,
    configType.long,
    topicShardDefaults.compactionLagMs,
    0,
    undefined,
    "How long compaction leaves each record alone."
  ),
  setting(
    topicSettingName.tier,
    configType.boolean,
    ({ isTierUsual = false }) => String(isTierUsual),
    "true or false",
    (text) => text === "true" || text === "false",
    "Whether closed segments are moved to the broker's storage tier."
  ),
  whole(
    topicSettingName.localRetentionMs,
    configType.long,
    -2,
    -2,
    undefined,
    "How long records stay on the broker's disk that are in the tier too; -1 for ever, -2 as the broker has it."
  ),
  whole(
    topicSettingName.localRetentionBytes,
    configType.long,
    -2,
    -2,
    undefined,
    "Bytes of each partition that stay on the broker's disk and are in the tier too; -1 for all, -2 as the broker has it."
  ),
  whole(
    flushMessagesName,
    configType.long,
    longMax,
    1,
    undefined,
    "Most records that may be unsynced: raises effectmq.durability to fsync."
  ),
  whole(
    flushMsName,
    configType.long,
    longMax,
    0,
    undefined,
    "How long a record may be unsynced: raises effectmq.durability to interval, below a minute to fsync."
  ),
  {
    name: durabilityName,
    type: configType.string,
    doc: "When a record counts as stored: fsync once it is on the disk, interval within a second of that, os once the system has it.",
    fallback: () => "fsync",
    read: ({ durability }) => durability,
    expected: "fsync, interval or os",
    accepts: (text) => text === "fsync" || text === "interval" || text === "os",
    isSetting: false
  },
  {
    name: engineConfigName,
    type: configType.string,
    doc: "Where records are stored: memory, file, rocksdb, or whatever else the broker has. What there is is moved when it is changed.",
    fallback: ({ engine, topicEngine = engine }) => topicEngine,
    read: ({ engine }) => engine,
    expected: "the name of a storage engine",
    accepts: isEngineName,
    isSetting: false
  },
  {
    name: mqttFilterName,
    type: configType.string,
    doc: "MQTT messages whose topic matches this filter are appended here, and records that are appended reach its subscribers.",
    fallback: () => "",
    read: ({ mqttFilter }) => mqttFilter ?? "",
    expected: "an MQTT topic filter",
    accepts: () => true,
    isSetting: false
  }
]

export const configDefinitions: ReadonlyArray<ConfigDefinition> = [...actingConfigs, ...passiveConfigs]

const definitionByName = new Map(configDefinitions.map((definition) => [definition.name, definition]))

/** Ours: a client that replaces all configs it knows of leaves them as they are. */
export const isForeign = (name: string): boolean => name.startsWith("effectmq.")

/** Why a config cannot be set so; undefined: it can. */
export const configProblem = (name: string, text: string | null): string | undefined => {
  const definition = definitionByName.get(name)
  if (definition === undefined) return `${name} is not a config of this broker`
  return text === null || definition.accepts(text) ? undefined : `${name} must be ${definition.expected}, not ${text}`
}

/** Every config of a topic with what holds for it. */
export const textsOf = (topic: ConfigFields, options: KafkaOptions): Map<string, string> =>
  new Map(configDefinitions.map((one) => [one.name, one.read(topic) ?? one.fallback(options)]))

export const defaultTexts = (options: KafkaOptions): Map<string, string> =>
  new Map(configDefinitions.map((one) => [one.name, one.fallback(options)]))

const limitOf = (text: string | undefined): number | undefined => {
  const limit = Number(text ?? -1)
  // The least that the metadata have is 1; what is beyond all numbers there is no limit.
  return limit < 0 || limit > Number.MAX_SAFE_INTEGER ? undefined : Math.max(limit, 1)
}

/** The fields that say what the texts say, which must have no problem. `others`: settings that are none of Kafka's. */
export const fieldsOf = (texts: Texts, options: KafkaOptions, others: Topic["settings"] = []): ConfigFields => {
  const settings = others.filter(({ key }) => !definitionByName.has(key))
  for (const { fallback, isSetting, name } of configDefinitions) {
    const value = texts.get(name)
    if (isSetting && value !== undefined && value !== fallback(options)) settings.push({ key: name, value })
  }
  const filter = texts.get(mqttFilterName) ?? ""
  return {
    engine: texts.get(engineConfigName),
    cleanup: cleanupOf(texts.get("cleanup.policy") ?? "") ?? "delete",
    durability: settings.reduce(durabilityFor, (texts.get(durabilityName) ?? "fsync") as TopicConfig["durability"]),
    retentionMs: limitOf(texts.get("retention.ms")),
    retentionBytes: limitOf(texts.get("retention.bytes")),
    mqttFilter: filter === "" ? undefined : filter,
    settings
  }
}

/** What a produce request must know of a topic. */
export interface TopicLimits {
  /** undefined: as the server's. */
  readonly batchBytesMax: number | undefined
  /** Records have the time of their coming. */
  readonly hasAppendTime: boolean
  /** How far a producer's clock may be ahead and behind: retention goes by the newest record. */
  readonly aheadMsMax: number
  readonly behindMsMax: number
}

const usualLimits: TopicLimits = {
  batchBytesMax: undefined,
  hasAppendTime: false,
  aheadMsMax: 60 * 60 * 1000,
  behindMsMax: Number.POSITIVE_INFINITY
}

const limitsOf = (topic: ConfigFields): TopicLimits => {
  const numberOf = (name: string, usual: number): number => Number(settingOf(topic, name) ?? usual)
  const batchBytes = settingOf(topic, topicSettingName.batchBytesMax)
  const hasAppendTime = settingOf(topic, topicSettingName.timestampType) === "LogAppendTime"
  return {
    batchBytesMax: batchBytes === undefined ? undefined : Number(batchBytes),
    hasAppendTime,
    // What the producer says is written over.
    aheadMsMax: hasAppendTime ? Number.POSITIVE_INFINITY : numberOf(aheadMsName, usualLimits.aheadMsMax),
    behindMsMax: hasAppendTime ? Number.POSITIVE_INFINITY : numberOf(behindMsName, usualLimits.behindMsMax)
  }
}

/** A topic that changes is another object. */
const limitsByTopic = new WeakMap<ConfigFields, TopicLimits>()

export const topicLimits = (topic: ConfigFields): TopicLimits => {
  if (topic.settings === undefined) return usualLimits
  let limits = limitsByTopic.get(topic)
  if (limits === undefined) {
    limits = limitsOf(topic)
    limitsByTopic.set(topic, limits)
  }
  return limits
}
