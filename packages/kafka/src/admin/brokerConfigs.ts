/**
 * The configs of a broker that can be changed: each is a key of `effectmq config`, and holds for the whole cluster.
 */
import type { KafkaOptions } from "../options/KafkaOptions.js"
import { usualTimes } from "../groups/groupConfigs.js"

export interface BrokerConfig {
  readonly name: string
  readonly key: string
  /** The key's value for a config's; undefined where there is none. */
  valueOf(text: string): number | boolean | undefined
  read(options: KafkaOptions): number | boolean
}

/** `unit`: how many of the config's units the key counts as one. */
const whole = (name: string, key: string, read: BrokerConfig["read"], unit = 1): BrokerConfig => ({
  name,
  key,
  read,
  valueOf: (text) => (/^\d{1,16}$/.test(text) ? Number(text) / unit : undefined)
})

const retention = whole("log.retention.ms", "kafka.topic.retentionSeconds", ({ retentionMs }) => retentionMs ?? -1, 1000)

export const brokerConfigs: ReadonlyArray<BrokerConfig> = [
  {
    name: "auto.create.topics.enable",
    key: "kafka.autoCreateTopics",
    read: ({ autoCreateTopics }) => autoCreateTopics,
    valueOf: (text) => (/^(true|false)$/i.test(text) ? text.toLowerCase() === "true" : undefined)
  },
  whole("num.partitions", "kafka.topic.partitions", ({ partitions }) => partitions),
  // The key's 0 keeps all, as Kafka's -1 does; Kafka's 0 keeps nothing.
  { ...retention, valueOf: (text) => (text === "-1" ? 0 : retention.valueOf(text) || undefined) },
  whole("message.max.bytes", "kafka.maxBatchBytes", ({ batchBytesMax }) => batchBytesMax),
  whole("fetch.max.bytes", "kafka.fetchBytesMax", ({ fetchBytesMax }) => fetchBytesMax),
  whole("socket.request.max.bytes", "kafka.maxRequestBytes", ({ requestBytesMax }) => requestBytesMax),
  whole("connections.max.idle.ms", "kafka.idleSeconds", ({ idleMs }) => idleMs, 1000),
  whole("group.max.size", "kafka.groups.membersMax", ({ groups }) => groups.membersPerGroupMax),
  whole("group.initial.rebalance.delay.ms", "kafka.groups.initialDelayMs", ({ groups }) => groups.initialRebalanceDelayMs),
  whole("group.min.session.timeout.ms", "kafka.groups.sessionTimeoutMinMs", ({ groups }) => groups.sessionTimeoutMsMin),
  whole("group.max.session.timeout.ms", "kafka.groups.sessionTimeoutMaxMs", ({ groups }) => groups.sessionTimeoutMsMax),
  whole(
    "group.consumer.heartbeat.interval.ms",
    "kafka.groups.heartbeatIntervalMs",
    ({ groups }) => usualTimes(groups).heartbeatIntervalMs
  ),
  whole("group.consumer.session.timeout.ms", "kafka.groups.memberTimeoutMs", ({ groups }) => usualTimes(groups).memberTimeoutMs),
  {
    name: "offsets.retention.minutes",
    key: "kafka.groups.offsetRetentionSeconds",
    read: ({ groups }) => Math.ceil(groups.offsetRetentionMs / 60_000),
    valueOf: (text) => (/^\d{1,10}$/.test(text) ? Number(text) * 60 : undefined)
  }
]
