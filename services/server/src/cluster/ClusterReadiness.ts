/**
 * Why a node that is sound itself cannot serve clients, because of the state of its cluster.
 */
import { fenceReasonOf } from "@effectmq/metadata/core/cluster/probation"
import { groupsOf, isOffline } from "@effectmq/metadata/core/placement/Groups"
import { type MetadataService, msWithoutQuorum } from "@effectmq/metadata/Metadata"

/** undefined while the cluster lets the node serve, and while the node has a fault of its own. */
export const clusterProblemOf = (
  metadata: Pick<MetadataService, "fault" | "image" | "staleMs">,
  nodeId: number
): string | undefined => {
  if (metadata.fault() !== undefined) return undefined
  const staleMs = msWithoutQuorum(metadata)
  if (staleMs !== undefined) return `no majority of the cluster's nodes has been reachable for ${Math.floor(staleMs / 1000)} s`
  const image = metadata.image()
  const own = image.nodesById.get(String(nodeId))
  if (own?.fencedAtMs !== undefined) return `the cluster has fenced this node, because ${fenceReasonOf(image, nodeId)}`
  const isUnserved = own?.roles.includes("broker") === true && groupsOf(image).every((group) => isOffline(image, group))
  return isUnserved ? "no shard group has a majority of its replicas online" : undefined
}
