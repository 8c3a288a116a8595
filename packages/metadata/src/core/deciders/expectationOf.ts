/**
 * A `ConfigureTopic` that was computed from a topic names that state, so that it cannot undo a simultaneous change.
 */
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import type { ConfigureTopic } from "@effectmq/schemas/metadata/MetadataCommand"
import type { Topic } from "@effectmq/schemas/metadata/Topic"

type Expectation = NonNullable<(typeof ConfigureTopic.Type)["expected"]>

export const expectationOf = (topic: Topic): Expectation => {
  const { cleanup, durability, engine, mqttFilter, retentionBytes, retentionMs, settings, topicId } = topic
  const optional = Object.entries({ retentionMs, retentionBytes, mqttFilter, settings }).filter(
    ([, value]) => value !== undefined
  )
  return { topicId, engine, cleanup, durability, ...Object.fromEntries(optional) }
}

/** Whether the command was refused because another one had changed the topic first. */
export const isConflict = (error: MetadataError): boolean => error._tag === "InvalidField" && error.field === "expected"
