/**
 * Configs as Kafka's tools show them: of a topic, and what of this broker's settings has a name in Kafka.
 */
import type { KafkaOptions } from "../options/KafkaOptions.js"
import { type ConfigFields, configType } from "./ConfigDefinition.js"
import { configDefinitions, configsOfTopic, kafka3ConfigNames } from "./topicConfigs.js"

/** The protocol's numbers for what has configs. */
export const resource = { topic: 2, broker: 4, group: 32 } as const

/** Where a value comes from, by the protocol's numbers. */
export const source = { topic: 1, cluster: 3, broker: 4, default: 5, group: 8 } as const

export interface Synonym {
  readonly name: string
  readonly value: string
  readonly source: number
}

export interface ShownConfig {
  readonly name: string
  readonly value: string
  readonly readOnly: boolean
  readonly configSource: number
  readonly isSensitive: boolean
  readonly configType: number
  readonly documentation: string
  /** The value is reported as null. */
  readonly isUnset?: boolean
  /** The values that apply, in the order of their precedence. By default, the config is its only synonym. */
  readonly synonyms?: ReadonlyArray<Synonym>
}

/** A value that came from an earlier default is still reported as a default, so that tools see no drift. */
export const showTopicConfigs = (topic: ConfigFields, options: KafkaOptions): ReadonlyArray<ShownConfig> => {
  const { inherited, own: texts } = configsOfTopic(topic, options)
  const shown = configDefinitions.filter(({ name }) => texts.has(name) || !kafka3ConfigNames.has(name))
  return shown.map(({ doc, fallback, name, type }) => ({
    name,
    value: texts.get(name) ?? inherited.get(name) ?? fallback(options),
    readOnly: false,
    configSource: texts.has(name) ? source.topic : source.default,
    isSensitive: false,
    configType: type,
    documentation: doc
  }))
}

const longBrokerConfigs: ReadonlySet<string> = new Set(["connections.max.idle.ms", "log.retention.ms"])

/** The type that Kafka gives a broker config, unless the value is too large for it. */
export const brokerConfigTypeOf = (name: string, value: number | boolean): number => {
  if (typeof value === "boolean") return configType.boolean
  return longBrokerConfigs.has(name) || value >= 2 ** 31 ? configType.long : configType.int
}

/** They are changed by `effectmq config set`, or where the broker is composed. */
export const showBrokerConfigs = (options: KafkaOptions, replicationFactor = 1): ReadonlyArray<ShownConfig> => {
  const values: ReadonlyArray<readonly [name: string, value: number | boolean, doc: string]> = [
    ["auto.create.topics.enable", options.autoCreateTopics, "Whether a topic is created when a client first asks for it."],
    ["num.partitions", options.partitions, "Default number of partitions."],
    ["default.replication.factor", replicationFactor, "Replicas of each partition."],
    ["log.retention.ms", options.retentionMs ?? -1, "Default retention time of topics."],
    ["message.max.bytes", options.batchBytesMax, "Largest accepted record batch."],
    ["fetch.max.bytes", options.fetchBytesMax, "Largest fetch response."],
    ["socket.request.max.bytes", options.requestBytesMax, "Largest request."],
    ["connections.max.idle.ms", options.idleMs, "A connection that is idle for this long is closed."]
  ]
  return values.map(([name, value, documentation]) => ({
    name,
    value: String(value),
    readOnly: true,
    configSource: source.broker,
    isSensitive: false,
    configType: brokerConfigTypeOf(name, value),
    documentation
  }))
}
