/**
 * What the metadata say about a surplus process that gives its shard groups to the other processes of its node.
 */
import { upgradeNeededToFinalize } from "@effectmq/metadata/core/cluster/compatibility"
import { isOnProbation } from "@effectmq/metadata/core/cluster/probation"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { groupsOf, isAlive, isOffline } from "@effectmq/metadata/core/placement/Groups"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"

/** The groups in which the node has a part, or is to get one. */
export const groupsNaming = (image: Image, nodeId: number): ReadonlyArray<ShardGroup> =>
  groupsOf(image).filter(({ broker, owner, primary, replicas, target }) =>
    [broker, owner, primary, ...replicas, ...target].includes(nodeId)
  )

/** Why the group does not leave the node; undefined if the metadata show no reason. */
export const moveProblemOf = (image: Image, group: ShardGroup, nodeId: number): string | undefined => {
  if (isOffline(image, group))
    return `it is offline until more of the nodes ${group.replicas.filter((one) => !isAlive(image, one)).join(", ")} are running`
  if (group.target.includes(nodeId)) {
    const old = upgradeNeededToFinalize(image)
    return old === undefined
      ? "no other process of this node can take it"
      : `a metadata leader of an earlier release does not move it, so upgrade node ${old.nodeId} and the others first`
  }
  const failed = group.target.find((one) => !group.replicas.includes(one) && isOnProbation(image, one))
  return failed === undefined ? undefined : `node ${failed} is on probation after a failure`
}
