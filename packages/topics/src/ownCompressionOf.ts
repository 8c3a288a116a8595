/**
 * The codec for the batches that the broker builds for a topic, from MQTT, AMQP and RocketMQ messages and from the outputs of rules and connectors.
 */
import { hasChange } from "@effectmq/metadata/core/cluster/compatibility"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { compressionOf, type TopicCompression } from "@effectmq/storage/topics/TopicCompression"

export const ownCompressionOf = (image: Image, topic: Pick<Topic, "settings">): TopicCompression | undefined =>
  topic.settings !== undefined && hasChange(image, "compressed-records") ? compressionOf(topic) : undefined
