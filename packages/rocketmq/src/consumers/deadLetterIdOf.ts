/**
 * The source id of a record that a consumer group gives up. The dead-letter topic stores it once for each pass of the group through the partition.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { type SourceId, sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { LogRecord } from "@effectmq/topics/LogRecord"

interface GivenUp {
  readonly partition: number
  readonly offset: number
  /** As in `Cursor`. */
  readonly pass?: number | undefined
}

/** A restore can give the offset to another record, so the record's time and content are part of the id. */
export const deadLetterIdOf = (
  { createdAtMs, topicId }: Pick<Topic, "createdAtMs" | "topicId">,
  { offset, partition, pass = 0 }: GivenUp,
  { timestampMs, value }: LogRecord
): SourceId => sourceIdOf("rocketmq", topicId, createdAtMs, partition, offset, pass, timestampMs, value ? crc32c(value) : 0)
