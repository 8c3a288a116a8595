/**
 * What the primary of an open, replicated group does next to bring it to its target.
 */
import type { ReplicaProgress } from "@effectmq/journal/owner/Owner"
import { quorumOf } from "@effectmq/metadata/core/placement/Groups"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { isSameSet } from "../../placement/core/Layout.js"

export type OwnerStep =
  | { readonly is: "handOver"; readonly to: number; readonly replicas: ReadonlyArray<number> }
  | { readonly is: "changeReplicas"; readonly replicas: ReadonlyArray<number> }
  | { readonly is: "report"; readonly inSync: ReadonlyArray<number> }

/** Clients pause while a new replica syncs what it still lacks. */
const lagBytesMax = 32 * 1024 * 1024

/** Its shards are written without a journal. */
export const isDirect = ({ copies, replicas, target }: ShardGroup): boolean =>
  copies === 1 && replicas.length === 1 && isSameSet(replicas, target)

/**
 * `mustLeave`: the node stops, its disk takes no writes, or it is on probation.
 * `isOverdue`: a new group has waited too long for all its replicas.
 */
export const ownerStep = (
  group: ShardGroup,
  progressOf: (nodeId: number) => ReplicaProgress & { readonly isOnProbation?: boolean },
  mustLeave: boolean,
  isOverdue = false
): OwnerStep | undefined => {
  const { primary, replicas, target } = group
  const isClose = (nodeId: number) => {
    const { isInSync, lagBytes = 0 } = progressOf(nodeId)
    return isInSync && lagBytes < lagBytesMax
  }
  const isOnProbation = (nodeId: number) => progressOf(nodeId).isOnProbation === true
  const canTake = (nodeId: number) => nodeId !== primary && isClose(nodeId) && progressOf(nodeId).canOwn && !isOnProbation(nodeId)
  const hasRoom = (nodeId: number) => !progressOf(nodeId).isDiskFull
  if (mustLeave) {
    const others = [...new Set([...target, ...replicas])].filter((nodeId) => replicas.includes(nodeId) && nodeId !== primary)
    // A replica on probation counts for the majority that remains, and is the last choice.
    const able = [...others.filter(canTake), ...others.filter((nodeId) => isOnProbation(nodeId) && isClose(nodeId))]
    const to = able.find(hasRoom) ?? (able[0] as number)
    return able.length < quorumOf(replicas) ? undefined : { is: "handOver", to, replicas }
  }
  const preferred = target[0] as number
  const close = target.filter(isClose)
  const hasMajority = close.length >= quorumOf(target)
  if (hasMajority && target.every((nodeId) => replicas.includes(nodeId) || isClose(nodeId))) {
    const able = (target.includes(primary) ? [preferred] : target).filter(canTake)
    // A node with a full disk would have to give the group away again after a few writes. If the primary's disk is full too, the
    // group is no safer here, so the move completes.
    const to = able.find(hasRoom) ?? (hasRoom(primary) ? undefined : able[0])
    if (to !== undefined) return { is: "handOver", to, replicas: target }
    if (target.includes(primary) && !isSameSet(replicas, target)) return { is: "changeReplicas", replicas: target }
  } else if (isOverdue && hasMajority && close.includes(primary) && close.length > replicas.length)
    return { is: "changeReplicas", replicas: close }
  const inSync = replicas.filter((nodeId) => progressOf(nodeId).isInSync)
  return isSameSet(inSync, group.inSync) ? undefined : { is: "report", inSync }
}
