/**
 * The configs that a mirrored topic takes from its source.
 */
import { topicSettingName, type TopicSetting } from "@effectmq/schemas/metadata/Topic"
import type { KafkaOptions } from "../../options/KafkaOptions.js"
import { source } from "../../configs/describeConfigs.js"
import { definitionOf, mqttFilterName, topicBatchBytesMax, withConfigs } from "../../configs/topicConfigs.js"
import { connectorSetting } from "@effectmq/schemas/metadata/Connector"

export interface SourceConfig {
  readonly name: string
  readonly value: string | null
  readonly configSource: number
}

/** These say how one site stores a topic, so each site keeps its own. */
const isLocal = (name: string): boolean =>
  /^(min\.insync\.replicas|unclean\.leader\..*|(remote|local|flush|errors|confluent|redpanda)\..*|.*\.throttled\.replicas)$/.test(
    name
  ) ||
  (name.startsWith("effectmq.") && name !== mqttFilterName)

/** These decide which records exist, so they are copied even if the source has them by default. */
const retentionNames = new Set(["cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "max.message.bytes"])

/** Only EffectMQ describes an MQTT filter. The copy of another source's topic must be bound here to be read over MQTT. */
export const lacksFilters = (configs: ReadonlyArray<SourceConfig>): boolean =>
  configs.every(({ name }) => name !== mqttFilterName)

/** Applications do not notice these, so a different default is not reported. */
const isTuning = (name: string): boolean => /^(segment|index|file)\./.test(name)

/**
 * The configs to set, the names of those that are set on the source's topic and that this broker does not take, and the differences that
 * remain. A default that both sides have is not set on the topic, because tools such as Terraform would take it for a change.
 */
export const copiedConfigs = (own: ReadonlyMap<string, string>, configs: ReadonlyArray<SourceConfig>, options: KafkaOptions) => {
  const isOfSite = !lacksFilters(configs)
  const isKept = (name: string) => isLocal(name) || (name === mqttFilterName && !isOfSite)
  let texts: ReadonlyMap<string, string> = new Map([...own].filter(([name]) => isKept(name)))
  const [leftOut, differences]: Array<Array<string>> = [[], []]
  for (const { configSource, name, value } of configs) {
    const isOwn = configSource === source.topic
    // The settings of an EffectMQ source count as defaults, because each site has its own.
    const isDefault = configSource === source.default || (!isOwn && isOfSite)
    if (value === null || (isLocal(name) && !isOwn)) continue
    const usual = definitionOf(name)?.fallback(options)
    if (!isLocal(name) && (isOwn || (value !== usual && (!isDefault || retentionNames.has(name))))) {
      const isTooLarge = name === topicSettingName.batchBytesMax && Number(value) > topicBatchBytesMax
      const changed = withConfigs(texts, [{ name, value: isTooLarge ? String(topicBatchBytesMax) : value }])
      if (typeof changed !== "string") texts = changed
      else if (isOwn) leftOut.push(name)
    }
    const here = texts.get(name) ?? usual
    if (isDefault && (here === undefined || isTuning(name))) continue
    if (here !== value) differences.push(`${name} is ${value} at the source and ${here ?? "unknown"} here`)
    else if (!isOwn && texts.has(name))
      differences.push(`${name}=${value} is a default at the source and is set on the topic here`)
  }
  return { texts, leftOut, differences }
}

export const connectorMarkIn = (configs: ReadonlyArray<SourceConfig>): ReadonlyArray<TopicSetting> =>
  configs.flatMap(({ name, value }) => (name === connectorSetting && value ? [{ key: name, value }] : []))

export const isOrdinaryIn = (configs: ReadonlyArray<SourceConfig>): boolean =>
  configs.some(({ name, value }) => name === connectorSetting && value === "")
