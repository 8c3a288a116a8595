/**
 * The cluster's metadata as a decider.
 */
import type { Decider } from "@effectmq/eventsource/events/Decider"
import type { MetadataRefusal } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { MetadataReply } from "@effectmq/schemas/metadata/MetadataReply"
import { apply } from "../image/apply.js"
import { decide } from "./decide.js"
import { emptyImage, type Image } from "../image/Image.js"
import { imageToEvents } from "../image/imageToEvents.js"

export const metadataDecider: Decider<Image, MetadataCommand, MetadataEvent, MetadataReply, MetadataRefusal> = {
  initial: emptyImage,
  decide,
  apply,
  snapshot: imageToEvents
}
