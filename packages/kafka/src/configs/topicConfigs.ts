/**
 * The configs of a topic as Kafka's tools see them: texts by name. Those that act are here; `passiveConfigs` are taken and change nothing; any
 * other is refused by its name.
 *
 * What the metadata have a field for is kept there, so that it is the same to every protocol; the rest is kept as the topic's settings.
 */
import { EngineName } from "@effectmq/schemas/Ids"
import { givenPrefix, inheritedPrefix, retentionFloorKey } from "@effectmq/schemas/metadata/defaultRetention"
import { type Topic, type TopicConfig, topicSettingName } from "@effectmq/schemas/metadata/Topic"
import { topicShardDefaults } from "@effectmq/storage/topics/TopicShard"
import * as Schema from "effect/Schema"
import { defaultKafkaOptions, type KafkaOptions } from "../options/KafkaOptions.js"
import {
  canonicalText,
  type ConfigDefinition,
  type ConfigFields,
  configType,
  isWhole,
  longMax,
  setting,
  settingOf
} from "./ConfigDefinition.js"
import { compressionOf, type TopicCompression } from "@effectmq/storage/topics/TopicCompression"
import { compressionConfigs } from "./compressionConfigs.js"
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

/** The highest `max.message.bytes`. */
export const topicBatchBytesMax = 16 * 1024 * 1024

export const mqttFilterName = "effectmq.mqtt.filter"
const retentionName = "retention.ms"
const durabilityName = "effectmq.durability"
const aheadMsName = "message.timestamp.after.max.ms"
const behindMsName = "message.timestamp.before.max.ms"
const differenceMsName = "message.timestamp.difference.max.ms"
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
    name: retentionName,
    type: configType.long,
    doc: "How long records are kept; -1 for no limit.",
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
    accepts: (text) => isWhole(text, -(2 ** 63)),
    isSetting: false
  },
  setting(
    topicSettingName.batchBytesMax,
    configType.int,
    ({ batchBytesMax }) => String(batchBytesMax),
    `a number of bytes up to ${topicBatchBytesMax}`,
    (text) => isWhole(text, 0, topicBatchBytesMax),
    "Largest accepted record batch."
  ),
  setting(
    topicSettingName.timestampType,
    configType.string,
    "CreateTime",
    "CreateTime or LogAppendTime",
    (text) => text === "CreateTime" || text === "LogAppendTime",
    "Whether a record has the producer's timestamp (CreateTime) or the broker's (LogAppendTime)."
  ),
  whole(aheadMsName, configType.long, 3_600_000, 0, undefined, "How far a record's time may be ahead of the broker's clock."),
  whole(differenceMsName, configType.long, longMax, 0, undefined, `Kafka 3's default for ${aheadMsName} and ${behindMsName}.`),
  whole(behindMsName, configType.long, longMax, 0, undefined, "How far a record's time may be behind the broker's clock."),
  setting(
    topicSettingName.segmentBytes,
    configType.int,
    ({ segmentBytes = 128 * 1024 * 1024 }) => String(segmentBytes),
    "a whole number from 14 to 2147483647",
    (text) => isWhole(text, 14, 2 ** 31 - 1),
    "Size at which a segment is rolled. Only closed segments are deleted or compacted. From 1 MiB to 1 GiB."
  ),
  whole(
    topicSettingName.segmentMs,
    configType.long,
    topicShardDefaults.segmentMs,
    1,
    undefined,
    "Age at which a segment is rolled. Only closed segments are deleted or compacted."
  ),
  whole(
    topicSettingName.tombstoneRetentionMs,
    configType.long,
    topicShardDefaults.tombstoneRetentionMs,
    0,
    undefined,
    "How long a tombstone stays after its first compaction."
  ),
  whole(
    topicSettingName.compactionLagMs,
    configType.long,
    topicShardDefaults.compactionLagMs,
    0,
    undefined,
    "Minimum age of a record before it is compacted."
  ),
  whole(
    topicSettingName.compactionLagMaxMs,
    configType.long,
    longMax,
    1,
    undefined,
    "Maximum time before a record is compacted."
  ),
  setting(
    topicSettingName.dirtyRatioMin,
    configType.double,
    String(topicShardDefaults.dirtyRatioMin),
    "a number from 0 to 1",
    (text) => /^\d[\d.e-]*$/.test(text) && Number(text) <= 1,
    "A partition is compacted when more than this share of its bytes is new since the last compaction."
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
    "How long tiered records also stay on disk; -1 for no limit, -2 for the broker's default."
  ),
  whole(
    topicSettingName.localRetentionBytes,
    configType.long,
    -2,
    -2,
    undefined,
    "Bytes of tiered records per partition that also stay on disk; -1 for no limit, -2 for the broker's default."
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
    doc: "Storage engine: memory, file, rocksdb or another configured one. Changing it moves the existing records.",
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

export const configDefinitions: ReadonlyArray<ConfigDefinition> = [...actingConfigs, ...compressionConfigs, ...passiveConfigs]

/** Kafka 4 has removed these, so they are shown only for a topic that sets them. */
export const kafka3ConfigNames: ReadonlySet<string> = new Set([
  differenceMsName,
  "message.downconversion.enable",
  "message.format.version"
])

const definitionByName = new Map(configDefinitions.map((definition) => [definition.name, definition]))

/** Ours: a client that replaces all configs it knows of leaves them as they are. */
export const isForeign = (name: string): boolean => name.startsWith("effectmq.")

export const definitionOf = (name: string): ConfigDefinition | undefined => definitionByName.get(name)

/** The configs that are set after some changes, in which null unsets; or why they cannot be made. */
export const withConfigs = (
  before: Texts,
  changes: ReadonlyArray<{ readonly name: string; readonly value: string | null }>
): Texts | string => {
  const texts = new Map(before)
  for (const [name, value] of new Map(changes.map((change) => [change.name, change.value]))) {
    const definition = definitionByName.get(name)
    if (value === null) texts.delete(name)
    else if (definition === undefined) return `${name} is not a config of this broker`
    else {
      const text = name === mqttFilterName ? value : canonicalText(definition.type, value)
      if (!definition.accepts(text)) return `${name} must be ${definition.expected}, not ${value}`
      texts.set(name, text)
    }
  }
  const { compactionLagMaxMs, compactionLagMs } = topicSettingName
  const isCrossed = Number(texts.get(compactionLagMs)) > Number(texts.get(compactionLagMaxMs))
  return isCrossed ? `${compactionLagMs} must not be above ${compactionLagMaxMs}` : texts
}

const limitOf = (text: string | undefined): number | undefined => {
  const limit = Number(text ?? -1)
  // The least that the metadata have is 1; what is beyond all numbers there is no limit.
  return limit < 0 || limit > Number.MAX_SAFE_INTEGER ? undefined : Math.max(limit, 1)
}

/** What the metadata have fields for. */
const plainFieldsOf = (texts: Texts, options: KafkaOptions): ConfigFields => {
  const textOf = (name: string) => texts.get(name) ?? definitionByName.get(name)?.fallback(options)
  return {
    engine: textOf(engineConfigName),
    cleanup: cleanupOf(textOf("cleanup.policy") ?? "") ?? "delete",
    durability: textOf(durabilityName) as TopicConfig["durability"],
    retentionMs: limitOf(textOf(retentionName)),
    retentionBytes: limitOf(textOf("retention.bytes")),
    mqttFilter: textOf(mqttFilterName) || undefined
  }
}

/** The fields whose default an operator can change. */
const inheritableNames: ReadonlySet<string> = new Set([retentionName, engineConfigName])

const builtInDefaultOf = ({ fallback }: ConfigDefinition, options: KafkaOptions): string =>
  fallback({ ...options, retentionMs: defaultKafkaOptions.retentionMs, topicEngine: undefined })

/** `own` has the configs that are set on the topic. `inherited` has the values that came from a default, and may differ from it now. */
export const configsOfTopic = (
  topic: ConfigFields,
  options: KafkaOptions
): { readonly own: Texts; readonly inherited: Texts } => {
  const [own, inherited] = [new Map<string, string>(), new Map<string, string>()]
  for (const definition of configDefinitions) {
    const { fallback, isSetting, name, read } = definition
    const text = read(topic)
    const given = isSetting ? undefined : settingOf(topic, givenPrefix + name)
    if (given !== undefined && read(plainFieldsOf(new Map([[name, given]]), options)) === text) own.set(name, given)
    else if (text !== undefined && (isSetting || text !== fallback(options))) {
      const isInherited =
        inheritableNames.has(name) && text === (settingOf(topic, inheritedPrefix + name) ?? builtInDefaultOf(definition, options))
      ;(isInherited ? inherited : own).set(name, text)
    } else if (text !== undefined && name === retentionName) inherited.set(name, text)
  }
  return { own, inherited }
}

/** The configs in which a topic may differ from the current defaults. */
export const textsOf = (topic: ConfigFields, options: KafkaOptions): Texts => {
  const { inherited, own } = configsOfTopic(topic, options)
  // Callers compare the entries in order.
  return new Map(
    configDefinitions.flatMap(({ name }) => {
      const text = own.get(name) ?? inherited.get(name)
      return text === undefined ? [] : [[name, text] as const]
    })
  )
}

/**
 * The fields of a topic on which these configs are set, which `withConfigs` has checked. `others` has the settings that are not Kafka's.
 * `inherited` has the earlier defaults that the topic keeps.
 */
export const fieldsOf = (
  texts: Texts,
  options: KafkaOptions,
  others: Topic["settings"] = [],
  inherited: Texts = new Map()
): ConfigFields => {
  const fields = plainFieldsOf(new Map([...inherited, ...texts]), options)
  const keepsRetention = inherited.has(retentionName) && !texts.has(retentionName)
  const isRewritten = (key: string) =>
    key === retentionFloorKey ? !keepsRetention : key.startsWith(givenPrefix) || key.startsWith(inheritedPrefix)
  const settings = others.filter(({ key }) => !definitionByName.has(key) && !isRewritten(key))
  if (!keepsRetention && !texts.has(retentionName)) settings.push({ key: retentionFloorKey, value: "0" })
  const canTier = fields.engine === "file" && fields.cleanup === "delete"
  for (const definition of configDefinitions) {
    const { fallback, isSetting, name, read } = definition
    const value = texts.get(name)
    if (value === undefined) {
      const usual = inheritableNames.has(name) ? read(fields) : undefined
      if (usual !== undefined && usual !== builtInDefaultOf(definition, options))
        settings.push({ key: inheritedPrefix + name, value: usual })
      continue
    }
    // Tools write back all that they were shown, and this default is also shown for topics that cannot follow it.
    if (name === topicSettingName.tier && value === "true" && options.isTierUsual === true && !canTier) continue
    if (isSetting) settings.push({ key: name, value })
    else if (
      name === retentionName ||
      [fallback(options), builtInDefaultOf(definition, options)].includes(value) ||
      value !== read(fields)
    )
      settings.push({ key: givenPrefix + name, value })
  }
  return { ...fields, durability: settings.reduce(durabilityFor, fields.durability), settings }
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
  readonly compression?: TopicCompression | undefined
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
    compression: compressionOf(topic),
    // What the producer says is written over.
    aheadMsMax: hasAppendTime
      ? Number.POSITIVE_INFINITY
      : numberOf(aheadMsName, numberOf(differenceMsName, usualLimits.aheadMsMax)),
    behindMsMax: hasAppendTime
      ? Number.POSITIVE_INFINITY
      : numberOf(behindMsName, numberOf(differenceMsName, usualLimits.behindMsMax))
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
