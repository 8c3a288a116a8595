/**
 * Topics that choose their replicas. Replicas belong to shard groups, so such a topic is placed in groups that have as many. Where those are not the
 * cluster's usual ones they are dedicated groups, which are created with the first topic that needs them.
 */
import { LimitReached, type MetadataRefusal } from "@effectmq/schemas/metadata/MetadataError"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { type ConfiguredLimits, limitInForce, settingByLimit } from "../ConfiguredLimits.js"
import { changed, groupOf, groupsOf, isAlive, isImplicit, isOffline, newGroup, storageNodesOf, usualCopiesOf } from "./Groups.js"
import type { Image } from "../image/Image.js"
import { limits } from "../limits.js"
import { spread } from "./Placement.js"
import { internalTopics, partitionCountsByGroup, topicsWithCopies, topicsWithReplicas } from "../image/topicSummaries.js"
import { checkInt, invalid, invalidBecause } from "../deciders/validate.js"

type Assignment = ReadonlyArray<ReadonlyArray<number>>

export interface Placed {
  readonly owners: ReadonlyArray<number>
  /** To be created or changed. */
  readonly groups: ReadonlyArray<ShardGroup>
}

/** Those that may be given replicas now. */
export const availableNodesOf = (image: Image): ReadonlyArray<number> =>
  storageNodesOf(image).filter(
    (nodeId) => isAlive(image, nodeId) && image.locationsByNode.get(String(nodeId))?.isDraining === false
  )

export const checkReplicas = (image: Image, replicas: number | undefined): MetadataRefusal | undefined => {
  const nodes = usualCopiesOf(image) === undefined ? 1 : storageNodesOf(image).length
  if (replicas === undefined || replicas <= nodes) return checkInt("replicas", replicas, 1, limits.replicasMax)
  const available = nodes === 1 ? "only 1 node stores data" : `only ${nodes} nodes store data`
  return invalidBecause(
    "replicas",
    replicas,
    `each replica needs its own node, and ${available}. Use fewer replicas or add nodes`
  )
}

/** The replicas of one partition. */
export const checkNodes = (image: Image, nodeIds: ReadonlyArray<number>): MetadataRefusal | undefined => {
  const available = availableNodesOf(image)
  const isRight = nodeIds.length > 0 && nodeIds.length <= limits.replicasMax && new Set(nodeIds).size === nodeIds.length
  return isRight && nodeIds.every((nodeId) => available.includes(nodeId))
    ? undefined
    : invalid(
        "assignment",
        String(nodeIds.slice(0, 10)),
        `distinct ids from the available storage nodes: ${available.join(", ")}`
      )
}

export const checkAssignment = (
  image: Image,
  assignment: Assignment | undefined,
  count: number,
  replicas: number | undefined
) => {
  if (assignment === undefined) return undefined
  if (assignment.length !== count || assignment.some(({ length }) => length !== replicas))
    return invalid("assignment", assignment.length, `${replicas} nodes for each of ${count} partitions`)
  return assignment.map((nodeIds) => checkNodes(image, nodeIds)).find((problem) => problem !== undefined)
}

/** The online groups for partitions with so many replicas; undefined: the general ones. */
export const groupsFor = (image: Image, replicas: number | undefined): ReadonlyArray<ShardGroup> | undefined =>
  replicas === undefined || replicas === (usualCopiesOf(image) ?? 1)
    ? undefined
    : groupsOf(image).filter((group) => group.isDedicated && group.copies === replicas && !isOffline(image, group))

const dedicated = (image: Image, planned: ReadonlyArray<ShardGroup>, target: ReadonlyArray<number>, copies: number) =>
  changed(newGroup(image, planned, target[0] as number, copies), { isDedicated: true, target })

const withinLimit = (image: Image, placed: Placed, perNodeMax: number): Placed | MetadataRefusal => {
  const max = perNodeMax * storageNodesOf(image).length
  const added = placed.groups.filter(({ groupId }) => groupOf(image, groupId) === undefined).length
  const count = groupsOf(image).filter(({ isDedicated }) => isDedicated).length + added
  const setting = settingByLimit.dedicatedGroupsPerNodeMax
  return added > 0 && count > max ? new LimitReached({ what: "shard groups for chosen replicas", max, setting }) : placed
}

/** Spreads `count` partitions from `first` on. */
export const placeOnReplicas = (
  image: Image,
  name: string,
  first: number,
  count: number,
  replicas: number | undefined,
  configured?: ConfiguredLimits
) => {
  const existing = groupsFor(image, replicas)
  if (existing === undefined || replicas === undefined) return { owners: spread(image, name, first, count), groups: [] }
  const available = availableNodesOf(image)
  const groups: Array<ShardGroup> = []
  for (const nodeId of available) {
    if (existing.length + groups.length < available.length && existing.every(({ target }) => target[0] !== nodeId))
      groups.push(dedicated(image, groups, [nodeId], replicas))
  }
  return withinLimit(
    image,
    { owners: spread(image, name, first, count, [...existing, ...groups]), groups },
    limitInForce("dedicatedGroupsPerNodeMax", configured)
  )
}

/** Assigned partitions may get dedicated groups, which keep only the replicas that their topics name. So the topic keeps what it has now. */
export const replicasOnceAssigned = (image: Image, { engine }: Topic): number | undefined => {
  const usual = usualCopiesOf(image) ?? 1
  if (usual === 1) return undefined
  return engine === "memory" ? 1 : usual
}

/** The dedicated groups that no topic uses. */
const unusedOf = (image: Image, among: ReadonlyArray<ShardGroup>): ReadonlyArray<ShardGroup> => {
  const used = new Set(partitionCountsByGroup(image).keys())
  for (const { copies = [], owners = [] } of [...internalTopics(image), ...topicsWithCopies(image)]) {
    for (const groupId of owners) used.add(groupId)
    for (const { groupId } of copies) used.add(groupId)
  }
  return among.filter(({ groupId, isDedicated }) => isDedicated && !used.has(groupId))
}

/** Each partition in a group with exactly its replicas. At the limit of groups, one that is unused is given these replicas. */
export const placeAsAssigned = (
  image: Image,
  assignment: Assignment,
  configured?: ConfiguredLimits
): Placed | MetadataRefusal => {
  const existing = groupsOf(image).filter((group) => !isImplicit(group) && !isOffline(image, group))
  // Assignments leave room for a group of each size on each node.
  const perNodeMax = limitInForce("dedicatedGroupsPerNodeMax", configured) - limits.replicasMax
  const groups: Array<ShardGroup> = []
  const owners: Array<number> = []
  const lists = new Set(assignment.map(String))
  let spare: Array<ShardGroup> | undefined
  for (const target of assignment) {
    const fits = (group: ShardGroup) => group.copies === target.length && String(group.target) === String(target)
    let group = existing.find(fits) ?? groups.find(fits)
    if (group === undefined) {
      group = dedicated(image, groups, target, target.length)
      const placed = withinLimit(image, { owners, groups: [...groups, group] }, perNodeMax)
      if ("_tag" in placed) {
        spare ??= unusedOf(image, existing).filter((one) => !lists.has(String(one.target)))
        const at = spare.findIndex(({ copies }) => copies === target.length)
        if (at < 0) return placed
        group = changed(spare.splice(at, 1)[0] as ShardGroup, { target, broker: 0 })
      }
      groups.push(group)
    }
    owners.push(group.groupId)
  }
  return { owners, groups }
}

/** By group: the most replicas that one of its topics has chosen. */
export const chosenReplicas = (topics: Iterable<Pick<Topic, "owners" | "replicas">>): ReadonlyMap<number, number> => {
  const most = new Map<number, number>()
  for (const { owners = [], replicas } of topics) {
    if (replicas !== undefined) for (const groupId of owners) most.set(groupId, Math.max(most.get(groupId) ?? 0, replicas))
  }
  return most
}

/** The groups of a topic once it has chosen anew. None gets fewer replicas than anything else in it needs. */
export const resized = (image: Image, topic: Topic, replicas: number): ReadonlyArray<ShardGroup> => {
  const others = chosenReplicas(topicsWithReplicas(image).filter(({ topicId }) => topicId !== topic.topicId))
  return groupsOf(image).flatMap((group) => {
    if (isImplicit(group) || topic.owners?.includes(group.groupId) !== true) return []
    const copies = Math.max(replicas, others.get(group.groupId) ?? 1, group.isDedicated ? 1 : (usualCopiesOf(image) ?? 1))
    return copies === group.copies ? [] : [changed(group, { copies })]
  })
}
