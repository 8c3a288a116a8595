/**
 * Decides whether a node that has had no metadata leader for some seconds must send its clients away.
 *
 * The loss of the leader is not sufficient. If only the metadata voters are down, the shard groups go on serving, and the clients would find
 * no better node. So the node steps down only if other nodes may have gone on without it.
 */
import { generalGroupsOf, machineOf, quorumOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"

type Tables = Pick<Image, "nodesById" | "groupsById" | "locationsByNode">

/** The nodes that serve clients or store data, each by its first process. */
export const workingNodesOf = (image: Tables): ReadonlyArray<number> =>
  [...image.nodesById.values()].flatMap(({ nodeId, roles }) =>
    machineOf(image, nodeId) === nodeId && roles.some((role) => role !== "meta") ? [nodeId] : []
  )

/** `reached` names the working nodes that have answered since the leader was lost. */
export const mustStepDown = (image: Tables, nodeId: number, reached: ReadonlySet<number>): boolean => {
  const isReached = (other: number) => reached.has(other) || other === machineOf(image, nodeId)
  const voters = [...image.nodesById.values()].flatMap((node) => (node.roles.includes("meta") ? [node.nodeId] : []))
  const otherVoters = voters.filter((voter) => voter !== machineOf(image, nodeId))
  if (otherVoters.length < quorumOf(voters)) return false
  const working = workingNodesOf(image)
  if (working.filter(isReached).length * 2 < working.length) return true
  return generalGroupsOf(image).some(
    ({ owner, replicas }) => owner === nodeId && replicas.filter(isReached).length < quorumOf(replicas)
  )
}
