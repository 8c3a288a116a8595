/** What the shard groups of a cluster allow a virtual host to do. */
import { groupsOf, isImplicit } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"

/** Whether queues may be in other shard groups than their virtual host, which needs several groups. */
export const canSpread = (image: Image): boolean => groupsOf(image).filter((group) => !isImplicit(group)).length > 1

/** Whether clients are served by mirrors, as they are once a shard group can move. */
export const canMirror = (image: Image): boolean => groupsOf(image).some((group) => !isImplicit(group))
