/**
 * RocketMQ's rules for consumer groups: where they begin, how often they get a message, and where it goes then.
 */
import type { ConsumerRules } from "../consumers/ConsumerPorts.js"
import type { PartitionWriters } from "@effectmq/topics/PartitionWriters"
import type { PublishRules } from "@effectmq/messaging/topics/core/PublishRules"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { defaultGroupSettings, rocketMqGroups } from "@effectmq/schemas/metadata/RocketMqGroup"
import { mayWriteHeld } from "@effectmq/messaging/delayed/HeldRecords"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import type { RightsPorts } from "@effectmq/security/login/Rights"
import * as Effect from "effect/Effect"
import type { Capacities } from "./Capacities.js"
import { filterOf } from "../core/Filter.js"
import { fromRecord, toRecord } from "../core/Message.js"
import { clientName, deadLetterTopicOf } from "../core/names.js"
import type { Topics } from "./Topics.js"

/** Apache RocketMQ lets a new group read a queue from its start while that is complete and still in memory. */
const youngBytesMax = 256 * 1024 * 1024

const tooManyUnacknowledged = "a consumer group gets no new messages until it acknowledges some"

export interface GroupRulesParts {
  readonly capacities: Capacities
  readonly rights: RightsPorts
  readonly recordRules: () => PublishRules
  readonly metadata: MetadataService
  readonly settings: Live<Settings>
  readonly topics: Topics
  readonly writers: PartitionWriters
  readonly deadLetters: { value: number }
}

export const groupRules = ({
  capacities,
  deadLetters,
  metadata,
  recordRules,
  rights,
  settings,
  topics,
  writers
}: GroupRulesParts): ConsumerRules => ({
  policyOf: (tenant, group) => {
    const { ordered, retriesMax } =
      Definitions.get(metadata.image(), rocketMqGroups, tenant, group)?.value ?? defaultGroupSettings
    return { isOrdered: ordered, deliveryCountMax: retriesMax + 1 }
  },
  filterOf: (text) => {
    const filter = filterOf(text)
    return filter === undefined ? () => true : (record) => filter(fromRecord(record).properties)
  },
  firstOffset: ({ endOffset, sizeBytes, startOffset }) => (startOffset === 0 && sizeBytes <= youngBytesMax ? 0 : endOffset),
  deadLetter: (topic, group, record, sourceId) =>
    Effect.gen(function* () {
      const message = fromRecord(record)
      const { properties } = message
      properties.set("DLQ_ORIGIN_TOPIC", properties.get("RETRY_TOPIC") ?? clientName(topic.name))
      properties.set("DLQ_ORIGIN_MESSAGE_ID", properties.get("UNIQ_KEY") ?? "")
      const target = yield* topics.ensure(topic.tenant, deadLetterTopicOf(group))
      yield* writers.appendOne(target, 0, toRecord(message, agreedNowMs()), sourceId)
      deadLetters.value++
    }),
  mayWrite: mayWriteHeld(rights.authorizer, recordRules),
  groupsMax: () => settings.current["rocketmq.groups.countMax"],
  offsetsMax: () => settings.current["rocketmq.groups.offsetsMax"],
  unacknowledgedMax: () => capacities.max("rocketmq.groups.unacknowledgedMax"),
  onTooManyUnacknowledged: (tenant, lacksMemory) =>
    capacities.warn(lacksMemory ? "node.memoryBytes" : "rocketmq.groups.unacknowledgedMax", tenant, tooManyUnacknowledged),
  heldSettings: { bytesMax: "rocketmq.held.bytesMax", countMax: "rocketmq.held.countMax" },
  heldCountMax: () => settings.current["rocketmq.held.countMax"],
  heldBytesMax: () => settings.current["rocketmq.held.bytesMax"],
  checkTimes: () => {
    const afterMs = settings.current["rocketmq.transactions.checkAfterMs"]
    return { afterMs, intervalMs: 5 * afterMs }
  }
})
