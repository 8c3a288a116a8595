/**
 * The differences that stay. `documented` is a phrase of docs/reference/protocols/kafka.md, which describes it.
 *
 * The broker checks a request in another order than Kafka, stores only the normalised value of a config, and assigns a topic's id when it
 * creates the topic. It accepts small segment sizes and null configs because existing scripts send them.
 *
 * A batch that cannot be decompressed is the client's error. Older clients can use the newer special timestamps too. Pending offsets of a
 * transaction are stored apart from the group's, so the later commit wins. Reads of groups use no snapshot of the log, so a new group is
 * listed at once. A fenced static member that rejoins with its member id is the same process. Names that differ only in `.` and `_` collide
 * only in Kafka's metrics. `min.insync.replicas` has a built-in default, because a majority of the replicas always acknowledges.
 */
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import type { Difference } from "./observed.js"
import type { Operation } from "./operations.js"

interface Known {
  readonly documented: string
  readonly path: RegExp
  readonly when?: (difference: Difference, operation: Operation) => boolean
}

const codes =
  (kafkas: keyof typeof ErrorCode, our: keyof typeof ErrorCode) =>
  ({ kafka, ours }: Difference) =>
    kafka === ErrorCode[kafkas] && ours === ErrorCode[our]

export const knownDifferences: ReadonlyArray<Known> = [
  { documented: "`effectmq.durability`", path: /configs\/\[effectmq\.[\w.]+\]$/ },
  { documented: "default of `segment.bytes`", path: /\[segment\.bytes\]\/value$/ },
  {
    documented: "source of `min.insync.replicas`",
    path: /\[min\.insync\.replicas\]\/configSource$/,
    when: ({ kafka, ours }) => kafka === 3 && ours === 5
  },
  { documented: "cannot be decompressed", path: /^Produce.*errorCode$/, when: codes("unknownServerError", "invalidRecord") },
  {
    documented: "append time of a repeated batch",
    path: /logAppendTimeMs$/,
    when: ({ kafka, ours }, { request }) =>
      (ours === -1 || (ours === "now" && kafka !== -1)) && JSON.stringify(request).includes("producerId")
  },
  {
    documented: "special timestamps",
    path: /^ListOffsets.*errorCode$/,
    when: ({ kafka }, { version }) => kafka === ErrorCode.unsupportedVersion && version < 11
  },
  {
    documented: "several faults",
    path: /AlterConfigs.*errorCode$/,
    when: codes("invalidConfig", "unknownTopicOrPartition")
  },
  {
    documented: "several faults",
    path: /^Produce.*errorCode$/,
    when: codes("unsupportedCompressionType", "invalidRequiredAcks")
  },
  { documented: "only validated", path: /^CreateTopics.*topicId$/, when: (_, { request }) => request.validateOnly },
  {
    documented: "empty topic name",
    path: /^DescribeTopicPartitions/,
    when: (_, { request }) => JSON.stringify(request).includes('""')
  },
  {
    documented: "spelling of configs",
    path: /^CreateTopics.*value$/,
    when: ({ kafka, ours }) => Number(kafka) === Number(ours) || kafka.toLowerCase().replaceAll(" ", "") === ours
  }
]

export const isKnown = (difference: Difference, operation: Operation): boolean =>
  knownDifferences.some(({ path, when }) => path.test(difference.path) && (when?.(difference, operation) ?? true))
