/**
 * Metadata that have nothing but the given topics. A topic needs only the fields that the test reads.
 */
import { emptyImage, type Image, nameKey } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"

export const imageOfTopics = <T extends Pick<Topic, "name" | "tenant">>(...topics: ReadonlyArray<T>): Image => ({
  ...emptyImage,
  topicsByName: topics.reduce(
    (table, topic) => table.set(nameKey(topic.tenant, topic.name), topic as unknown as Topic),
    emptyImage.topicsByName
  )
})
