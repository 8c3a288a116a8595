/** Whether queues may be in other shard groups than their virtual host: there are several, and every node knows how. */
import { groupsOf, isImplicit } from "@effectmq/metadata/core/Groups"
import { type Image, isEveryNodeAtLeast } from "@effectmq/metadata/core/Image"
import { shardGroupsSince } from "@effectmq/schemas/metadata/Forms"

export const canSpread = (image: Image): boolean =>
  groupsOf(image).filter((group) => !isImplicit(group)).length > 1 && isEveryNodeAtLeast(image, shardGroupsSince)
