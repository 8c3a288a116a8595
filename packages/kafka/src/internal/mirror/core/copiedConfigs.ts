/**
 * The configs that a mirrored topic takes from its source.
 */
import { source } from "../../../topics/describeConfigs.js"
import { mqttFilterName, withConfigs } from "../../../topics/topicConfigs.js"

export interface SourceConfig {
  readonly name: string
  readonly value: string | null
  readonly configSource: number
}

/** These say how one site stores a topic, so each site keeps its own. */
const isLocal = (name: string): boolean =>
  /^(min\.insync\.replicas|unclean\.leader\..*|(remote|local|flush|confluent|redpanda)\..*|.*\.throttled\.replicas)$/.test(
    name
  ) ||
  (name.startsWith("effectmq.") && name !== mqttFilterName)

/** These decide which records exist, so they are copied even if the source has them by default. */
const retentionNames = new Set(["cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "max.message.bytes"])

/** Only EffectMQ describes an MQTT filter. The copy of another source's topic must be bound here to be read over MQTT. */
export const lacksFilters = (configs: ReadonlyArray<SourceConfig>): boolean =>
  configs.every(({ name }) => name !== mqttFilterName)

/** The configs to set, and the names of those that are set on the source's topic and that this broker does not take. */
export const copiedConfigs = (own: ReadonlyMap<string, string>, configs: ReadonlyArray<SourceConfig>) => {
  const isKept = (name: string) => isLocal(name) || (name === mqttFilterName && lacksFilters(configs))
  let texts: ReadonlyMap<string, string> = new Map([...own].filter(([name]) => isKept(name)))
  const leftOut: Array<string> = []
  for (const { configSource, name, value } of configs) {
    if (value === null || isLocal(name) || (configSource === source.default && !retentionNames.has(name))) continue
    const changed = withConfigs(texts, [{ name, value }])
    if (typeof changed !== "string") texts = changed
    else if (configSource === source.topic) leftOut.push(name)
  }
  return { texts, leftOut }
}
