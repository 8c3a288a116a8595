/**
 * The topics that a default retention changes, each with its new retention and settings.
 */
import { underDefaultRetention } from "@effectmq/schemas/metadata/defaultRetention"
import { streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import type { Image } from "./Image.js"
import { activeMirrorOf } from "./MirroredTopics.js"
import { topicsWhere } from "./topicSummaries.js"

/** Keep the returned function: its later calls read only the topics that have changed. */
export const retentionChanges = (defaultMs: number | undefined, isUpgradeFinished: boolean) => {
  const changeOf = (topic: Topic) => underDefaultRetention(topic, defaultMs, isUpgradeFinished)
  // The retention of a stream comes from its queue, and that of a mirrored topic from its source.
  const changedIn = topicsWhere(
    (topic) => changeOf(topic) !== undefined && streamOfTopic(topic) === undefined && !isReservedTopic(topic.name)
  )
  return (image: Image) =>
    changedIn(image).flatMap((topic) => {
      const change = activeMirrorOf(image, topic) === undefined ? changeOf(topic) : undefined
      return change === undefined ? [] : [{ topic, ...change }]
    })
}
