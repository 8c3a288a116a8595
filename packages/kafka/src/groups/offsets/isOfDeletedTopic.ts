/**
 * Whether an offset was committed for a topic that is gone. One that is made later under its name is another.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { CommittedOffset } from "../core/GroupRecords.js"

const isOfOther = (image: Image, topic: Topic | undefined, { committedMs, topicId }: CommittedOffset): boolean => {
  // Metadata that were made anew over old data say nothing of the time before them.
  const sinceMs = image.cluster?.createdAtMs ?? Number.POSITIVE_INFINITY
  if (topic === undefined) return true
  return committedMs > sinceMs && (topicId === undefined ? committedMs < topic.createdAtMs : topicId < topic.topicId)
}

export const isOfDeletedTopic = (image: Image, tenant: string, name: string, committed: CommittedOffset): boolean =>
  isOfOther(image, topicOf(image, tenant, name), committed)

/** The same for many offsets. Consecutive offsets of one topic share the lookup. */
export const deletedTopicTest = (metadata: { image(): Image }, tenant: string) => {
  let last: { readonly image: Image; readonly name: string; readonly topic: Topic | undefined } | undefined
  return (name: string, committed: CommittedOffset): boolean => {
    const image = metadata.image()
    if (last?.image !== image || last.name !== name) last = { image, name, topic: topicOf(image, tenant, name) }
    return isOfOther(image, last.topic, committed)
  }
}
