/**
 * The read-only config by which a broker tells a mirror the histories of a topic's partitions. DescribeConfigs shows it only if it is asked
 * for by name.
 *
 * The value is a JSON array by partition. An entry is `[leader epoch, history id]`, or null if this broker does not have the partition open.
 * The history id is that of the partition's latest fork, 0 before the first fork, and null where no forks are recorded.
 * See docs/architecture/internal-hops.md#forks.
 */
import { limits } from "@effectmq/metadata/core/limits"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { configType } from "../../configs/ConfigDefinition.js"
import { type ShownConfig, source } from "../../configs/describeConfigs.js"
import type { Partition } from "../../topics/Partition.js"

export const historyConfigName = "effectmq.mirror.history"

const Histories = Schema.Array(
  Schema.NullOr(Schema.Tuple([Schema.Int, Schema.NullOr(Schema.Int.check(Schema.isGreaterThanOrEqualTo(0)))]))
)
type Histories = typeof Histories.Type

export const parseHistories = (text: string | null | undefined): Histories | undefined =>
  Option.getOrUndefined(Schema.decodeUnknownOption(Schema.fromJsonString(Histories))(text))

/** A private fork concerns only the target of one connector. */
const historyIdOf = ({ group, index, topic }: Partition): number | null => {
  const forks = group?.engines.historyOf?.(topic.topicId, index)?.forks()
  return forks === undefined ? null : (forks.findLast(({ within }) => within === undefined)?.id ?? 0)
}

export const showHistories = (
  topics: { opened(name: string, index: number): Partition | undefined },
  { name, partitions, topicId }: Topic
): ShownConfig => {
  // No mirror copies further partitions, and their entries could exceed the length of a Kafka string.
  const length = Math.min(partitions, limits.partitionsPerMirroredTopicMax)
  const histories: Histories = Array.from({ length }, (_, index) => {
    const partition = topics.opened(name, index)
    return partition?.topic.topicId === topicId ? ([partition.leaderEpoch, historyIdOf(partition)] as const) : null
  })
  return {
    name: historyConfigName,
    value: JSON.stringify(histories),
    readOnly: true,
    configSource: source.topic,
    isSensitive: false,
    configType: configType.string,
    documentation: "For each partition that this broker has open, its leader epoch and an id that changes when it is restored."
  }
}
