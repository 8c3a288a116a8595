/**
 * Checks the number of partitions that a topic is to have. Every protocol and API creates and extends topics through these checks.
 */
import type { InvalidField } from "@effectmq/schemas/metadata/MetadataError"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { type ConfiguredLimits, limitInForce, settingByLimit } from "../ConfiguredLimits.js"
import type { Image } from "../image/Image.js"
import { limits } from "../limits.js"
import { invalid } from "./validate.js"
import { activeMirrorOf } from "../image/MirroredTopics.js"

export const checkPartitionCount = (count: number, configured: ConfiguredLimits | undefined): InvalidField | undefined => {
  const max = limitInForce("partitionsPerTopicMax", configured)
  if (Number.isInteger(count) && count >= 1 && count <= max) return undefined
  return invalid("partitions", count, `a whole number from 1 to ${max} (${settingByLimit.partitionsPerTopicMax})`)
}

/** An operator may extend a topic that its mirror has stopped copying, but a failover must still be able to store its state. */
export const checkMirroredPartitions = (image: Image, topic: Topic): InvalidField | undefined =>
  topic.partitions > limits.partitionsPerMirroredTopicMax && activeMirrorOf(image, topic) !== undefined
    ? invalid(
        "partitions",
        topic.partitions,
        `at most ${limits.partitionsPerMirroredTopicMax} until the topic's mirror is promoted`
      )
    : undefined
