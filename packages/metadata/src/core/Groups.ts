/**
 * The shard groups of an image. A node without a group of its number in the metadata has an implicit one, which cannot leave it. That is how a node
 * alone, and a cluster with nodes of earlier releases, store their data.
 */
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { Image } from "./Image.js"

export type GroupTables = Pick<Image, "nodesById" | "groupsById">

export const implicitGroup = (nodeId: number, storeId = ""): ShardGroup => ({
  groupId: nodeId,
  revision: 0,
  epoch: 0,
  owner: nodeId,
  incarnation: "",
  isOpen: true,
  replicas: [nodeId],
  inSync: [nodeId],
  target: [nodeId],
  copies: 1,
  history: storeId
})

export const isImplicit = ({ revision }: ShardGroup): boolean => revision === 0

const indexes = new WeakMap<object, { readonly of: object; readonly groups: ReadonlyMap<number, ShardGroup> }>()

const indexOf = ({ groupsById, nodesById }: GroupTables): ReadonlyMap<number, ShardGroup> => {
  const known = indexes.get(nodesById)
  if (known?.of === groupsById) return known.groups
  const all = [...groupsById.values()].filter(({ replicas }) => replicas.length > 0)
  for (const [key, node] of nodesById) if (!groupsById.has(key)) all.push(implicitGroup(node.nodeId, node.storeId))
  const groups = new Map(all.sort((left, right) => left.groupId - right.groupId).map((group) => [group.groupId, group]))
  indexes.set(nodesById, { of: groupsById, groups })
  return groups
}

/** By rising number, without retired ones. */
export const groupsOf = (image: GroupTables): ReadonlyArray<ShardGroup> => [...indexOf(image).values()]

export const groupOf = (image: GroupTables, groupId: number | undefined): ShardGroup | undefined =>
  indexOf(image).get(groupId ?? 0)

/** The node that owns the group, alive or not. */
export const ownerNodeOf = (image: GroupTables, groupId: number | undefined): NodeState | undefined =>
  image.nodesById.get(String(groupOf(image, groupId)?.owner))

export const isAlive = ({ nodesById }: Pick<Image, "nodesById">, nodeId: number): boolean => {
  const node = nodesById.get(String(nodeId))
  return node !== undefined && node.fencedAtMs === undefined
}

export const quorumOf = (replicas: ReadonlyArray<number>): number => Math.floor(replicas.length / 2) + 1

/** No node can serve it until one returns. A group that is about to fail over is not offline. */
export const isOffline = (image: GroupTables, { replicas }: ShardGroup): boolean =>
  replicas.filter((nodeId) => isAlive(image, nodeId)).length < quorumOf(replicas)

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

/** The changes that begin a new epoch under an owner. */
export const nextEpoch = ({ epoch }: ShardGroup, owner: number): Partial<ShardGroup> => ({
  owner,
  epoch: epoch + 1,
  incarnation: "",
  isOpen: false
})

/** The group goes on with what its best remaining replica has, whatever the others had. Without one it is retired. */
export const reducedTo = (group: ShardGroup, remains: (nodeId: number) => boolean): ShardGroup => {
  const replicas = [group.owner, ...group.inSync, ...group.replicas]
    .filter((nodeId) => group.replicas.includes(nodeId) && remains(nodeId))
    .slice(0, 1)
  return changed(group, { ...nextEpoch(group, replicas[0] ?? 0), replicas, inSync: replicas, target: replicas })
}

/** The replicas that new data gets, in whichever group it is placed. */
export const replicationOf = (image: GroupTables): number => {
  const counts = groupsOf(image).flatMap((group) => (isImplicit(group) ? [] : [group.replicas.length]))
  return counts.length === 0 ? 1 : Math.min(...counts)
}
