/**
 * Which node looks after a consumer group. Consumer groups are spread over slots, and slots over shard groups as partitions are: they are those of the
 * topic `__consumer_offsets` in the metadata.
 */
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { consumerShardGroupOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"

/** undefined while no node has the slot. */
export const coordinatorOf = (image: Image, nodeId: number, tenant: string, groupId: string): number | undefined =>
  sharesPartitions(image) ? groupOf(image, consumerShardGroupOf(image, tenant, groupId))?.owner : nodeId
