/**
 * Keys of Kafka's consumer groups. In brackets: Kafka's own name of a setting.
 */
import { integer } from "./Key.js"

export const kafkaGroupKeys = {
  "kafka.groups.countMax": integer({
    fallback: 100_000,
    min: 1,
    max: 10_000_000,
    unit: "per tenant",
    doc: "Maximum number of consumer groups."
  }),
  "kafka.groups.membersMax": integer({
    fallback: 10_000,
    min: 1,
    max: 1_000_000,
    doc: "Maximum number of members in one consumer group [group.max.size]."
  }),
  "kafka.groups.bytesMax": integer({
    fallback: 256 * 1024 * 1024,
    min: 1024 * 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum memory for the members and offsets of one tenant's consumer groups. Above this limit, new ones are refused."
  }),
  "kafka.groups.bytesPerGroupMax": integer({
    fallback: 32 * 1024 * 1024,
    min: 1024 * 1024,
    max: 1024 * 1024 * 1024,
    unit: "bytes",
    doc: "Maximum memory for the members of one group, and likewise for its offsets. An offset takes 128 bytes plus its group id, topic name and metadata."
  }),
  "kafka.groups.partitionsMax": integer({
    fallback: 200_000,
    min: 1,
    // One member can get all partitions, and its assignment is stored as one record of 21 bytes for each.
    max: 500_000,
    doc: "Maximum number of partitions that a share group, or a group with `group.protocol=consumer`, subscribes to. When a group above this limit rebalances, the member with the most partitions is removed."
  }),
  "kafka.groups.unsettledRecordsMax": integer({
    fallback: 2_000_000,
    min: 1,
    max: 100_000_000,
    unit: "per tenant and node",
    doc: "Maximum number of records that share groups have delivered and that are not settled yet. At this limit, no new records are delivered, and the broker logs a warning."
  }),
  "kafka.groups.shareSessionsPerConnectionMax": integer({
    fallback: 64,
    min: 1,
    max: 100_000,
    doc: "Maximum number of share sessions on one connection. A share consumer uses one."
  }),
  "kafka.groups.initialDelayMs": integer({
    fallback: 3000,
    min: 0,
    max: 600_000,
    unit: "ms",
    doc: "How long an empty group waits for more members before it assigns partitions [group.initial.rebalance.delay.ms]."
  }),
  "kafka.groups.sessionTimeoutMinMs": integer({
    fallback: 6000,
    min: 1,
    max: 2_147_483_647,
    unit: "ms",
    doc: "Shortest session timeout that a member may ask for [group.min.session.timeout.ms]."
  }),
  "kafka.groups.sessionTimeoutMaxMs": integer({
    fallback: 1_800_000,
    min: 1,
    max: 2_147_483_647,
    unit: "ms",
    doc: "Longest session timeout that a member may ask for [group.max.session.timeout.ms]."
  }),
  "kafka.groups.heartbeatIntervalMs": integer({
    fallback: 5000,
    min: 1,
    max: 2_147_483_647,
    unit: "ms",
    doc: "Heartbeat interval of share consumers and of consumers with `group.protocol=consumer` [group.consumer.heartbeat.interval.ms]. It is at most a third of their timeout."
  }),
  "kafka.groups.memberTimeoutMs": integer({
    fallback: 45_000,
    min: 100,
    max: 2_147_483_647,
    unit: "ms",
    doc: "How long a share consumer, or a consumer with `group.protocol=consumer`, can go without a heartbeat before it is removed [group.consumer.session.timeout.ms]."
  }),
  "kafka.groups.offsetRetentionSeconds": integer({
    fallback: 7 * 86_400,
    min: 1,
    max: 100 * 365 * 86_400,
    unit: "seconds",
    doc: "How long a group without members keeps its offsets [offsets.retention.minutes]."
  })
}
