/**
 * The settings as options of Kafka.
 */
import { retentionMsOfSetting } from "@effectmq/schemas/metadata/defaultRetention"
import type { KafkaOptions } from "./KafkaOptions.js"
import type { Settings } from "@effectmq/schemas/config/Settings"

/** 0 is not set. */
const unlessZero = (value: number): number | undefined => (value === 0 ? undefined : value)

export const kafkaOptions = (settings: Settings): KafkaOptions => {
  return {
    tenant: settings["kafka.tenant"],
    nodeId: settings["node.id"],
    advertised: {
      host: settings["kafka.advertised.host"],
      port: unlessZero(settings["kafka.advertised.port"]),
      tlsPort: unlessZero(settings["kafka.advertised.tlsPort"])
    },
    advertisedByListener: settings["kafka.listeners"].map(({ advertisedHost, advertisedPort, name }) => ({
      name: name.toLowerCase(),
      host: advertisedHost,
      port: advertisedPort
    })),
    engine: settings["kafka.topic.engine"],
    topicEngine: settings["kafka.topic.engine"] === "file" ? settings["storage.engine"] : undefined,
    isTierUsual: settings["storage.tier.store"] !== "none" && settings["storage.tier.allTopics"],
    autoCreateTopics: settings["kafka.autoCreateTopics"],
    partitions: settings["kafka.topic.partitions"],
    retentionMs: retentionMsOfSetting(settings["kafka.topic.retentionSeconds"]),
    requestBytesMax: settings["kafka.maxRequestBytes"],
    requestElementsMax: settings["kafka.requestElementsMax"],
    unsettledRecordsMax: settings["kafka.groups.unsettledRecordsMax"],
    shareSessionsPerConnectionMax: settings["kafka.groups.shareSessionsPerConnectionMax"],
    unfinishedBytesMax: settings["kafka.unfinishedRequests.bytesMax"],
    fetchBytesMax: settings["kafka.fetchBytesMax"],
    fetchFromFollowers: settings["kafka.fetchFromFollowers"],
    batchBytesMax: settings["kafka.maxBatchBytes"],
    segmentBytes: settings["storage.segmentBytes"],
    idleMs: settings["kafka.idleSeconds"] * 1000,
    producersPerPartitionMax: settings["kafka.producersPerPartitionMax"],
    delayed: {
      countMax: settings["kafka.delayed.countMax"],
      bytesMax: settings["kafka.delayed.bytesMax"]
    },
    transactions: {
      version: settings["kafka.transactions.version"] === 1 ? 1 : 2,
      timeoutMsMax: settings["kafka.transactions.timeoutMaxMs"],
      idRetentionMs: settings["kafka.transactions.idRetentionSeconds"] * 1000,
      idsMax: settings["kafka.transactions.idsMax"],
      openMax: settings["kafka.transactions.openMax"],
      bytesMax: settings["kafka.transactions.bytesMax"]
    },
    groups: {
      groupsMax: settings["kafka.groups.countMax"],
      bytesMax: settings["kafka.groups.bytesMax"],
      bytesPerGroupMax: settings["kafka.groups.bytesPerGroupMax"],
      partitionsPerGroupMax: settings["kafka.groups.partitionsMax"],
      membersPerGroupMax: settings["kafka.groups.membersMax"],
      initialRebalanceDelayMs: settings["kafka.groups.initialDelayMs"],
      sessionTimeoutMsMin: settings["kafka.groups.sessionTimeoutMinMs"],
      sessionTimeoutMsMax: settings["kafka.groups.sessionTimeoutMaxMs"],
      heartbeatIntervalMs: settings["kafka.groups.heartbeatIntervalMs"],
      memberTimeoutMs: settings["kafka.groups.memberTimeoutMs"],
      offsetRetentionMs: settings["kafka.groups.offsetRetentionSeconds"] * 1000
    }
  }
}
