/**
 * Numbers the partitions of `__consumer_offsets` as clients read it.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { offsetsTopic, ownerOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { Topic } from "@effectmq/schemas/metadata/Topic"

const viewByImage = new WeakMap<Image, Topic>()

/** The topic of the slots, with one partition for each of their shard groups. It is undefined on a node alone, and before the slots are placed. */
export const viewedSlotsOf = (image: Image): Topic | undefined => {
  const slots = sharesPartitions(image) ? topicOf(image, defaultTenant, offsetsTopic) : undefined
  if (slots !== undefined && !viewByImage.has(image)) {
    const groupIds = Array.from({ length: slots.partitions }, (_, slot) => ownerOf(image, slots, slot) ?? []).flat()
    const owners = [...new Set(groupIds)].sort((left, right) => left - right)
    viewByImage.set(image, { ...slots, partitions: owners.length, owners })
  }
  return viewByImage.get(image)
}
