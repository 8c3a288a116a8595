/** Whether queues may be in other shard groups than their virtual host: there are several, and every node knows how. */
import { clusterHas } from "@effectmq/schemas/Features"
import { groupsOf, isImplicit } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"

export const canSpread = (image: Image): boolean =>
  groupsOf(image).filter((group) => !isImplicit(group)).length > 1 && clusterHas(image, "shard-groups")

/** Whether clients are served by mirrors: a shard group can move, and every node can serve a mirror. */
export const canMirror = (image: Image): boolean =>
  groupsOf(image).some((group) => !isImplicit(group)) && clusterHas(image, "shard-groups")
