/**
 * Which node of a cluster has a virtual host, with all its exchanges and queues. Virtual hosts are spread over slots, and slots over
 * shard groups as partitions are: they are those of the topic `__amqp_homes` in the metadata, in which nothing is stored.
 */
import { groupOf, isOffline, ownerNodeOf } from "@effectmq/metadata/core/placement/Groups"
import { hostGroupOf } from "@effectmq/metadata/core/placement/Placement"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { NodeTarget } from "@effectmq/network/nodes/NodeTransport"

/** `undecided`: no node has it yet, or it is moving. `lost`: its shard group is offline. */
export type HostHome =
  | { readonly is: "here" | "undecided" }
  | { readonly is: "there"; readonly target: NodeTarget }
  | { readonly is: "lost"; readonly nodeId: number }

export interface HostHomes {
  of(tenant: string): HostHome
}

/** Of a virtual host that is not in an active group of this node. `nodeId`: undefined on a node alone. */
export const homeElsewhere = (image: Image, nodeId: number | undefined, tenant: string): HostHome => {
  const group = groupOf(image, hostGroupOf(image, tenant))
  if (group === undefined || nodeId === undefined) return { is: "undecided" }
  if (isOffline(image, group)) return { is: "lost", nodeId: group.owner }
  const owner = ownerNodeOf(image, group.groupId)
  if (owner?.rpcAddress === undefined || owner.fencedAtMs !== undefined || owner.nodeId === nodeId || !group.isOpen)
    return { is: "undecided" }
  return { is: "there", target: { nodeId: owner.nodeId, address: owner.rpcAddress } }
}
