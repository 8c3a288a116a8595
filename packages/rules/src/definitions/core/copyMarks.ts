/**
 * The settings that mark a topic as created for the copy of a Kafka topic. Only such a topic is adapted to its source.
 */
import type { Topic, TopicCleanup, TopicSetting } from "@effectmq/schemas/metadata/Topic"

export interface SourceLayout {
  readonly partitions: number
  /** undefined: it is not known, or was taken over before. */
  readonly cleanup: TopicCleanup | undefined
}

/** Its value is the name of the connector. */
const copySetting = "effectmq.copy.connector"

/** It is removed once the source's cleanup policy is known, so that an operator's later choice stays. */
export const cleanupPendingSetting = "effectmq.copy.cleanup.pending"

export const copyMarksOf = (connector: string): ReadonlyArray<TopicSetting> => [
  { key: cleanupPendingSetting, value: "true" },
  { key: copySetting, value: connector }
]

export const isCopyBy = ({ settings = [] }: Topic, connector: string): boolean =>
  settings.some(({ key, value }) => key === copySetting && value === connector)

export const awaitsCleanup = ({ settings = [] }: Topic): boolean => settings.some(({ key }) => key === cleanupPendingSetting)
