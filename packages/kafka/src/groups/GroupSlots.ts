/**
 * Which node looks after a consumer group. Consumer groups are spread over slots, and slots over shard groups as partitions are: they are those of the
 * topic `__consumer_offsets` in the metadata.
 */
import { groupOf } from "@effectmq/metadata/core/Groups"
import { consumerSlot } from "@effectmq/metadata/core/Placement"
import { type Image, topicOf } from "@effectmq/metadata/core/Image"
import { offsetsTopic, ownerOf, sharesPartitions } from "@effectmq/metadata/core/Placement"
import { defaultTenant } from "@effectmq/schemas/Ids"

export { offsetsTopic }

/** The shard group that stores a consumer group, where nodes share them. */
export const shardGroupOf = (image: Image, tenant: string, groupId: string): number | undefined => {
  const slots = topicOf(image, defaultTenant, offsetsTopic)
  return slots && ownerOf(image, slots, consumerSlot(tenant, groupId, slots.partitions))
}

/** undefined while no node has the slot. */
export const coordinatorOf = (image: Image, nodeId: number, tenant: string, groupId: string): number | undefined =>
  sharesPartitions(image) ? groupOf(image, shardGroupOf(image, tenant, groupId))?.owner : nodeId
