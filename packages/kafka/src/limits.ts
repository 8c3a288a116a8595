/**
 * Fixed limits on what one request may hold or cause, and the defaults of some options.
 * docs/reference/protocols/kafka.md lists those that an application can reach.
 */
import type { KeyName } from "@effectmq/schemas/config/Settings"

const mebibyte = 1024 * 1024

export const elementsSetting: KeyName = "kafka.requestElementsMax"

export const limits = {
  /** The default of `KafkaOptions.requestElementsMax`, which counts array elements and tagged fields. */
  requestElementsMax: 100_000,
  /** A member may always have this many elements in a heartbeat, and subscribe to as many names. See `requestElementsMaxOf`. */
  heartbeatElementsMin: 120_000,
  /** The maximum size of any request except Produce. See `raisedWithElements`. */
  controlRequestBytesMax: 16 * mebibyte,
  /** The maximum size of any response except that to Fetch. See `raisedWithElements`. */
  answerBytesMax: 100 * mebibyte,
  /** Produce requests of one connection that wait for storage. */
  overlappingMax: 4096,
  recordsPerBatchMax: 1_000_000,
  headersPerRecordMax: 100_000,
  /** One transaction may have about 20,000 partitions, because its whole state is stored again as one record with each addition. */
  transactionBytesMax: 4 * mebibyte,
  /** The default of `TransactionOptions.bytesMax`. */
  transactionsBytesMax: 256 * mebibyte,
  /** Refused records that one answer names. */
  recordErrorsMax: 10_000,
  /** Of the offsets of one commit. Kafka takes 1 MiB of records. */
  commitBytesMax: 4 * mebibyte,
  /** The maximum size of the records of a large commit, which is encoded in steps and stored as one batch. */
  encodedCommitBytesMax: 15 * mebibyte,
  /** The default of `KafkaOptions.shareSessionsPerConnectionMax`. */
  shareSessionsMax: 64,
  /** Loads and stores of share partitions that a node has under way for one tenant at the coordinators of one shard group. */
  shareCallsMax: 128,
  /** The default of `KafkaOptions.unsettledRecordsMax`. */
  shareRecordsMax: 2_000_000,
  protocolsPerMemberMax: 100,
  /** Of a subscription's pattern, as written and as compiled. */
  patternCharactersMax: 16_000,
  patternInstructionsMax: 20_000,
  /** The default of `GroupLimits.partitionsPerGroupMax`. */
  groupPartitionsMax: 200_000,
  /** Topics and partitions in the subscription, or in the assignment, of one classic member in a consumer group. */
  classicMemberElementsMax: 250_000,
  /** Topics and partitions in all subscriptions and assignments of a classic group. Its conversion decodes them in one step. */
  upgradeElementsMax: 500_000,
  /** The limit on the steps of one run of an assignor. A run gets more if the members subscribe to very many topics. */
  assignorStepsMax: 5_000_000,
  /** Units of `Pace` that an assignment takes within the heartbeat that causes it, and in each later step. */
  assignmentFirstStepUnits: 50_000,
  assignmentStepUnits: 8000,
  /** The default of `GroupCoordinatorLimits.bytesPerGroupMax`. */
  groupBytesMax: 32 * mebibyte
} as const

const heartbeatApis: ReadonlySet<string> = new Set(["ConsumerGroupHeartbeat", "ShareGroupHeartbeat"])
const consumerApis: ReadonlySet<string> = new Set([
  "Fetch",
  "ListOffsets",
  "OffsetCommit",
  "OffsetFetch",
  "OffsetForLeaderEpoch",
  "ShareAcknowledge",
  "ShareFetch"
])

export const isGroupHeartbeat = (api: string): boolean => heartbeatApis.has(api)

/** Whether a request of this API may name all partitions of a consumer. */
export const isConsumerApi = (api: string): boolean => consumerApis.has(api) || heartbeatApis.has(api)

/**
 * A heartbeat can have three elements for each partition of its group: a subscribed name, an owned topic and an owned partition. Its limit
 * does not depend on the tenant's topics, because a member learns of deleted topics only from the answer.
 */
export const requestElementsMaxOf = (
  api: string,
  configuredMax: number,
  topicCount: number,
  groupPartitionsMax: number = limits.groupPartitionsMax
): number => {
  if (heartbeatApis.has(api)) return Math.max(limits.heartbeatElementsMin, 3 * groupPartitionsMax)
  return consumerApis.has(api) ? configuredMax + Math.floor(configuredMax / 5) + topicCount : configuredMax
}

/** A limit in bytes grows in proportion when the limit on elements is above its default. */
export const raisedWithElements = (bytesMax: number, elementsMax: number): number =>
  Math.floor(bytesMax * Math.max(1, elementsMax / limits.requestElementsMax))

/** What a decoded element of a request, with its part of the answer, counts in the memory budget. */
export const elementBytes = 256
