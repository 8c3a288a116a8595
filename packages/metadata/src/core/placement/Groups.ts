/**
 * The shard groups of an image. A node without a group of its number in the metadata has an implicit one, which cannot leave it. That is how a single
 * node stores its data. A node that has just joined, or whose data are from before release 0.6.0, has one until it records its group.
 */
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { Delta } from "../image/Delta.js"
import type { Image } from "../image/Image.js"

export type GroupTables = Pick<Image, "nodesById" | "groupsById">

export const implicitGroup = (nodeId: number, storeId = ""): ShardGroup => ({
  groupId: nodeId,
  revision: 0,
  epoch: 0,
  owner: nodeId,
  primary: nodeId,
  incarnation: "",
  isOpen: true,
  isNew: false,
  isDedicated: false,
  replicas: [nodeId],
  inSync: [nodeId],
  target: [nodeId],
  broker: 0,
  copies: 1,
  history: storeId
})

export const isImplicit = ({ revision }: ShardGroup): boolean => revision === 0

const indexes = new WeakMap<object, { readonly of: object; readonly groups: ReadonlyMap<number, ShardGroup> }>()

const indexOf = ({ groupsById, nodesById }: GroupTables): ReadonlyMap<number, ShardGroup> => {
  const known = indexes.get(nodesById)
  if (known?.of === groupsById) return known.groups
  const all = [...groupsById.values()].filter(({ replicas }) => replicas.length > 0)
  for (const [key, { isStoreless, nodeId, storeId }] of nodesById) {
    if (!groupsById.has(key) && isStoreless !== true) all.push(implicitGroup(nodeId, storeId))
  }
  const groups = new Map(all.sort((left, right) => left.groupId - right.groupId).map((group) => [group.groupId, group]))
  indexes.set(nodesById, { of: groupsById, groups })
  return groups
}

/** By rising number, without retired ones. */
export const groupsOf = (image: GroupTables): ReadonlyArray<ShardGroup> => [...indexOf(image).values()]

/** Those that take sessions, coordinators, and the topics and queues that do not choose their replicas. */
export const generalGroupsOf = (image: GroupTables): ReadonlyArray<ShardGroup> =>
  groupsOf(image).filter(({ isDedicated }) => !isDedicated)

export const groupOf = (image: GroupTables, groupId: number | undefined): ShardGroup | undefined =>
  indexOf(image).get(groupId ?? 0)

/** Whether the group can fail over to another node. */
export const isReplicated = (image: GroupTables, groupId: number): boolean => (groupOf(image, groupId)?.replicas.length ?? 0) > 1

/** The first process of the node that this process belongs to. */
export const machineOf = ({ locationsByNode }: Pick<Image, "locationsByNode">, nodeId: number): number =>
  locationsByNode.get(String(nodeId))?.processOf ?? nodeId

/** The node and its further processes, which share its data directory. */
export const withProcesses = ({ locationsByNode }: Pick<Image, "locationsByNode">, nodeId: number): ReadonlyArray<number> => [
  nodeId,
  ...[...locationsByNode.values()].flatMap((one) => (one.processOf === nodeId ? [one.nodeId] : []))
]

/** The groups whose data no other node stores. */
export const soleReplicasOf = (image: GroupTables, nodeId: number): ReadonlyArray<number> =>
  groupsOf(image).flatMap(({ groupId, isNew, replicas }) =>
    !isNew && replicas.length === 1 && replicas[0] === nodeId ? [groupId] : []
  )

/** The node that owns the group, alive or not. */
export const ownerNodeOf = (image: GroupTables, groupId: number | undefined): NodeState | undefined =>
  image.nodesById.get(String(groupOf(image, groupId)?.owner))

export const isAlive = ({ nodesById }: Pick<Image, "nodesById">, nodeId: number): boolean => {
  const node = nodesById.get(String(nodeId))
  return node !== undefined && node.fencedAtMs === undefined
}

/** Whether the node can own a group now. */
export const canServe = (image: Pick<Image, "nodesById">, nodeId: number): boolean =>
  isAlive(image, nodeId) && image.nodesById.get(String(nodeId))?.roles.includes("broker") === true

export const preferredOwnerOf = ({ broker, owner, target }: ShardGroup): number => broker || (target[0] ?? owner)

/** The nodes with a disk of their own for replicas, alive or not, by rising number. */
export const storageNodesOf = ({
  locationsByNode,
  nodesById
}: Pick<Image, "nodesById" | "locationsByNode">): ReadonlyArray<number> =>
  [...nodesById]
    .flatMap(([key, { isStoreless, nodeId }]) =>
      isStoreless === true || locationsByNode.get(key)?.processOf !== undefined ? [] : [nodeId]
    )
    .sort((left, right) => left - right)

export const quorumOf = (replicas: ReadonlyArray<number>): number => Math.floor(replicas.length / 2) + 1

/** No node can serve it until one returns. A group that is about to fail over is not offline. */
export const isOffline = (image: GroupTables, { replicas }: ShardGroup): boolean =>
  replicas.filter((nodeId) => isAlive(image, nodeId)).length < quorumOf(replicas)

/**
 * A node that catches up can learn in one step that a node was fenced and is back, and then neither image shows it. A snapshot does not say
 * what happened before it, so every node with a new record counts as fenced.
 */
export const mayHaveBeenFenced = ({ events, nodes }: Delta, nodeId: number): boolean =>
  events?.some((event) => event._tag === "NodeFenced" && event.nodeId === nodeId) ?? nodes.changed.has(String(nodeId))

/** Whether the group may have gone offline within the delta. */
export const mayHaveGoneOffline = (delta: Delta, groupId: number): boolean => {
  const { before } = delta
  const group = groupOf(before, groupId)
  if (group === undefined || isOffline(before, group)) return false
  const stayed = group.replicas.filter((nodeId) => isAlive(before, nodeId) && !mayHaveBeenFenced(delta, nodeId))
  return stayed.length < quorumOf(group.replicas)
}

/** Jobs that the cluster runs once belong to its first group that is online, and move with it. */
export const runsSingleJobs = (image: GroupTables, groupId: number): boolean =>
  groupsOf(image).every((group) => group.groupId >= groupId || isOffline(image, group))

export const haveGroupsChanged = (before: GroupTables, after: GroupTables): boolean =>
  before.groupsById !== after.groupsById || before.nodesById !== after.nodesById

/** The next revision. */
export const changed = (group: ShardGroup, changes: Partial<ShardGroup>): ShardGroup => ({
  ...group,
  ...changes,
  revision: group.revision + 1
})

/** The changes that begin a new epoch. */
export const nextEpoch = ({ epoch }: ShardGroup, primary: number, owner = primary): Partial<ShardGroup> => ({
  owner,
  primary,
  epoch: epoch + 1,
  incarnation: "",
  isOpen: false
})

/** The group goes on with what its best remaining replica has, whatever the others had. Without one it is retired. */
export const reducedTo = (group: ShardGroup, remains: (nodeId: number) => boolean): ShardGroup => {
  const replicas = [group.primary, ...group.inSync, ...group.replicas]
    .filter((nodeId) => group.replicas.includes(nodeId) && remains(nodeId))
    .slice(0, 1)
  return changed(group, { ...nextEpoch(group, replicas[0] ?? 0), replicas, inSync: replicas, target: replicas })
}

/** The replicas that the cluster keeps of data that do not choose; undefined before its first group. */
export const usualCopiesOf = (image: GroupTables): number | undefined => {
  const counts = generalGroupsOf(image).flatMap((group) => (isImplicit(group) ? [] : [group.copies]))
  return counts.length === 0 ? undefined : Math.min(...counts)
}

/** Above the numbers that nodes usually have. */
const firstGroupId = 1001

/** An empty group on one node, to which the leader adds the other replicas. `planned`: groups that the image does not have yet. */
export const newGroup = (image: GroupTables, planned: ReadonlyArray<ShardGroup>, nodeId: number, copies: number): ShardGroup => {
  const isTaken = (id: number) =>
    image.groupsById.has(String(id)) || image.nodesById.has(String(id)) || planned.some(({ groupId }) => groupId === id)
  let groupId = firstGroupId
  while (isTaken(groupId)) groupId++
  return { ...implicitGroup(nodeId), groupId, epoch: 1, isOpen: false, isNew: true, copies }
}
