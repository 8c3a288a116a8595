/**
 * Whether a rule or a connector reads a topic, or would once it exists. Only the definitions count: this node may run neither.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import { readersOf } from "./jobLoss.js"

/** `stream`: the queue under which AMQP has the topic. */
export const isForwarded = (image: Image, tenant: string, topic: string, stream: string = topic): boolean =>
  readersOf(image, tenant, { topic, queue: stream }).length > 0
