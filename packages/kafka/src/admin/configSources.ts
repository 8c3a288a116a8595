/**
 * Reports the sources and synonyms of configs as Kafka does [KIP-226]. A topic's config falls back to a broker config. That one is set for
 * the cluster, is set in the node's own settings, or has its default.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import { defaultKafkaOptions, type KafkaOptions } from "../options/KafkaOptions.js"
import { configType } from "../configs/ConfigDefinition.js"
import { type ShownConfig, type Synonym, source } from "../configs/describeConfigs.js"
import { configDefinitions, kafka3ConfigNames } from "../configs/topicConfigs.js"
import { brokerConfigs } from "./brokerConfigs.js"

const withPrefix = (prefix: string, names: ReadonlyArray<string>) => names.map((name) => [name, prefix + name] as const)

/** Kafka's names for the broker's default of a topic config. */
const brokerNameByTopicName: ReadonlyMap<string, string> = new Map([
  ...withPrefix("", ["compression.gzip.level", "compression.lz4.level", "compression.type", "compression.zstd.level"]),
  ...withPrefix("", ["max.decompressed.message.bytes", "min.insync.replicas", "unclean.leader.election.enable"]),
  ...withPrefix("log.", ["cleanup.policy", "index.interval.bytes", "preallocate", "segment.bytes"]),
  ...withPrefix("log.", ["remote.copy.lag.bytes", "remote.copy.lag.ms"]),
  ...withPrefix("log.", ["local.retention.bytes", "local.retention.ms", "retention.bytes", "retention.ms"]),
  ...withPrefix("log.", ["message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type"]),
  ...withPrefix("log.", [...kafka3ConfigNames]),
  ...withPrefix("log.cleaner.", ["delete.retention.ms", "max.compaction.lag.ms", "min.compaction.lag.ms"]),
  ["file.delete.delay.ms", "log.segment.delete.delay.ms"],
  ["flush.messages", "log.flush.interval.messages"],
  ["max.message.bytes", "message.max.bytes"],
  ["min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio"],
  ["segment.index.bytes", "log.index.size.max.bytes"],
  ["segment.ms", "log.roll.ms"]
])

/** Kafka gives these no default, and so no synonym for one. */
const namesWithoutDefault: ReadonlySet<string> = new Set(["broker.rack", "log.retention.ms", "log.roll.ms"])

const inherited = new Map(
  configDefinitions.flatMap((definition) => {
    const brokerName = brokerNameByTopicName.get(definition.name)
    return brokerName === undefined ? [] : [[definition.name, { ...definition, brokerName }] as const]
  })
)

const keysByName = new Map(brokerConfigs.map(({ key, name }) => [name, key]))

const defaultsByName = new Map([
  ...Array.from(inherited.values(), ({ brokerName, fallback }) => [brokerName, fallback(defaultKafkaOptions)] as const),
  ...brokerConfigs.map(({ name, read }) => [name, String(read(defaultKafkaOptions))] as const),
  ["broker.rack", ""],
  ["default.replication.factor", "1"],
  ["delete.topic.enable", "true"],
  ["offsets.topic.replication.factor", "3"],
  ["transaction.max.timeout.ms", "900000"],
  ["transaction.state.log.min.isr", "2"],
  ["transaction.state.log.replication.factor", "3"],
  ["transactional.id.expiration.ms", "604800000"]
])

const brokerSynonymsOf = ({ configByKey }: Image, name: string, value: string): ReadonlyArray<Synonym> => {
  const usual = defaultsByName.get(name)
  const defaults = usual === undefined || namesWithoutDefault.has(name) ? [] : [{ name, value: usual, source: source.default }]
  if (configByKey.has(keysByName.get(name) ?? "")) return [{ name, value, source: source.cluster }, ...defaults]
  return value === usual ? defaults : [{ name, value, source: source.broker }, ...defaults]
}

const withSynonyms = (config: ShownConfig, synonyms: ReadonlyArray<Synonym>): ShownConfig => ({
  ...config,
  configSource: synonyms[0]?.source ?? source.default,
  synonyms
})

/** Kafka shows the default of an unset time in a second config, which counts hours. */
const defaultInHours = (config: ShownConfig): ShownConfig => {
  const [name, value] = [config.name.replace(/ms$/, "hours"), String(Number(config.value) / 3_600_000)]
  const documentation = `Applies while ${config.name} is not set.`
  return {
    ...config,
    name,
    value,
    documentation,
    readOnly: true,
    configType: configType.int,
    synonyms: [{ name, value, source: source.default }]
  }
}

export const withBrokerSources = (image: Image, configs: ReadonlyArray<ShownConfig>): ReadonlyArray<ShownConfig> =>
  configs.flatMap((given) => {
    const synonyms = brokerSynonymsOf(image, given.name, given.value)
    const config = withSynonyms(given, synonyms)
    if (synonyms.length > 0) return [config]
    return [{ ...config, isUnset: true }, ...(config.name.endsWith(".ms") ? [defaultInHours(config)] : [])]
  })

export const withTopicSources = (
  image: Image,
  options: KafkaOptions,
  configs: ReadonlyArray<ShownConfig>
): ReadonlyArray<ShownConfig> =>
  configs.map((config) => {
    const { configSource, name, value } = config
    const parent = inherited.get(name)
    const ofBroker = parent === undefined ? [] : brokerSynonymsOf(image, parent.brokerName, parent.fallback(options))
    return withSynonyms(config, configSource === source.topic ? [{ name, value, source: configSource }, ...ofBroker] : ofBroker)
  })

/** The broker configs that topics fall back to. */
export const showTopicDefaults = (options: KafkaOptions): ReadonlyArray<ShownConfig> =>
  [...inherited.values()]
    .filter(({ name }) => !kafka3ConfigNames.has(name))
    .map(({ brokerName, fallback, name, type }) => ({
      name: brokerName,
      value: fallback(options),
      readOnly: true,
      configSource: source.default,
      isSensitive: false,
      configType: type,
      documentation: `The default of a topic's ${name}.`
    }))
