/**
 * What the metadata leader changes about shard groups: it creates them, replaces lost owners and primaries, and says where both are to be.
 * It never changes `replicas` of a group that has data: the primary does, once the new ones have them.
 */
import {
  canServe,
  isAlive,
  isOffline,
  newGroup,
  nextEpoch,
  preferredOwnerOf,
  storageNodesOf
} from "@effectmq/metadata/core/placement/Groups"
import { isOnProbation } from "@effectmq/metadata/core/cluster/probation"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { cheapest, isSameSet, Layout, withPreferred } from "./Layout.js"

const leastPreferred = (layout: Layout): number | undefined =>
  cheapest(layout.available, (nodeId) => [isOnProbation(layout.image, nodeId), layout.preferredOn(nodeId).length])

const addGroups = (layout: Layout): void => {
  const { available, brokers, image } = layout
  // The first groups of separate services wait for all their replicas.
  const copies = layout.copies ?? Math.max(1, ...available.map((nodeId) => layout.locationOf(nodeId)?.replicas ?? 1))
  if (available.length < (layout.copies === undefined ? copies : 1) || new Set([...available, ...brokers]).size < 2) return
  while (layout.generalGroups.length < layout.groupsWanted) {
    const owner = cheapest(brokers, (nodeId) => [layout.servedBy(nodeId).filter(({ isDedicated }) => !isDedicated).length])
    if (owner === undefined) return
    const primary = available.includes(owner) ? owner : (leastPreferred(layout) as number)
    layout.put({ ...newGroup(image, layout.groups, primary, copies), owner, broker: owner === primary ? 0 : owner })
  }
}

/** It has no data yet, so it begins again on another node. */
const restart = (layout: Layout, group: ShardGroup): void => {
  const primary = leastPreferred(layout)
  if (primary === undefined) return
  layout.put({ ...group, ...layout.passedTo(group, primary), replicas: [primary], inSync: [primary], target: [primary] })
}

/** Any live replica will do: one that finds another ahead of it passes the group on. */
const failOver = (layout: Layout, group: ShardGroup): void => {
  const alive = group.replicas.filter((nodeId) => isAlive(layout.image, nodeId))
  if (alive.includes(group.primary)) {
    const [owner] = canServe(layout.image, group.owner) ? [] : layout.ownersFor(group, group.primary)
    if (owner !== undefined) layout.put({ ...group, ...nextEpoch(group, group.primary, owner) })
    return
  }
  const primary = cheapest(alive, (nodeId) => [
    !group.inSync.includes(nodeId),
    isOnProbation(layout.image, nodeId),
    layout.lacksKafka(nodeId),
    layout.isDraining(nodeId),
    layout.groups.filter((other) => other.primary === nodeId).length
  ]) as number
  layout.put({ ...group, ...layout.passedTo(group, primary), inSync: group.inSync.filter((nodeId) => alive.includes(nodeId)) })
}

/** The replica of a retiring process stays on its disk. It goes to the remaining process that has the fewest groups. */
const replaceRetiring = (layout: Layout, group: ShardGroup): void => {
  const retiring = group.target.filter((nodeId) => layout.diskOf(nodeId) !== nodeId && layout.isDraining(nodeId))
  if (retiring.length === 0) return
  const successorOf = (nodeId: number) =>
    cheapest(layout.workingProcessesOf(nodeId), (other) => [
      !group.replicas.includes(other),
      layout.lacksKafka(other),
      layout.servedBy(other).length
    ])
  const target = group.target.map((nodeId) => (retiring.includes(nodeId) ? (successorOf(nodeId) ?? nodeId) : nodeId))
  if (!isSameSet(target, group.target)) layout.put({ ...group, target })
}

const retarget = (layout: Layout, group: ShardGroup, givenUp: ReadonlySet<number>): void => {
  const { image } = layout
  const { copies, replicas } = group
  const isRegistered = (nodeId: number) => image.nodesById.has(String(nodeId))
  const stays = (nodeId: number) =>
    !layout.isDraining(nodeId) &&
    !layout.isStoreless(nodeId) &&
    (isAlive(image, nodeId) || (isRegistered(nodeId) && replicas.includes(nodeId) && !givenUp.has(nodeId)))
  const target = group.target.filter(stays).slice(0, copies)
  const isFree = (nodeId: number) => target.every((other) => layout.diskOf(other) !== layout.diskOf(nodeId))
  while (target.length < copies) {
    const spare = cheapest(layout.available.filter(isFree), (nodeId) => [
      target.length === 0 && layout.lacksKafka(nodeId),
      ...layout.overlap(nodeId, target),
      !replicas.includes(nodeId),
      layout.storedOn(nodeId).length
    ])
    // A replica on a lost or draining node is better than none.
    const next =
      spare ??
      replicas.find((nodeId) => isRegistered(nodeId) && isFree(nodeId)) ??
      storageNodesOf(image).find((nodeId) => layout.isDraining(nodeId) && isAlive(image, nodeId) && isFree(nodeId))
    if (next === undefined) break
    target.push(next)
  }
  const preferred = cheapest(target, (nodeId) => [
    layout.isDraining(nodeId),
    nodeId !== group.target[0],
    !isAlive(image, nodeId) || isOnProbation(image, nodeId),
    layout.lacksKafka(nodeId),
    layout.preferredOn(nodeId).length
  ]) as number
  const isSame =
    preferred === group.target[0] && target.length === group.target.length && target.every((one) => group.target.includes(one))
  if (!isSame) layout.put({ ...group, target: withPreferred(target, preferred) })
}

/** A group needs a broker where its primary is none. That choice outlasts a restart of the broker. */
const chooseBroker = (layout: Layout, group: ShardGroup, givenUp: ReadonlySet<number>): void => {
  const primary = group.target[0] as number
  const stays = (nodeId: number) => layout.isBroker(nodeId) && !layout.isDraining(nodeId) && !givenUp.has(nodeId)
  if (group.broker === 0 ? layout.isBroker(primary) && !layout.isDraining(primary) : stays(group.broker)) return
  const owner = layout.brokers.includes(primary)
    ? primary
    : cheapest(layout.brokers, (nodeId) => [layout.lacksKafka(nodeId), layout.servedBy(nodeId).length])
  if (owner !== undefined) layout.put({ ...group, broker: owner === primary ? 0 : owner })
}

/** A broker without a group relays all its clients. It takes one that it stores anyway, or any if it stores nothing. */
const employ = (layout: Layout, nodeId: number): void => {
  const servedBy = (owner: number) => layout.servedBy(owner).filter(({ isDedicated }) => !isDedicated)
  if (servedBy(nodeId).length > 0 || layout.lacksKafka(nodeId)) return
  const isStoreless = layout.isStoreless(nodeId)
  const isOrphan = (group: ShardGroup) => isStoreless && group.broker !== 0 && !isAlive(layout.image, group.broker)
  const siblingsOf = (group: ShardGroup) => servedBy(preferredOwnerOf(group)).length - 1
  const group = cheapest(
    layout.generalGroups.filter((one) => (isStoreless || one.target.includes(nodeId)) && (isOrphan(one) || siblingsOf(one) > 0)),
    (one) => [!isOrphan(one), -siblingsOf(one), one.groupId !== nodeId, -one.groupId]
  )
  if (group !== undefined) layout.put(layout.servedAt(group, nodeId))
}

/** A further process without a group takes one from a process of the same node that has several. */
const employProcess = (layout: Layout, nodeId: number): void => {
  const generalGroupsOf = (owner: number) => layout.servedBy(owner).filter(({ isDedicated }) => !isDedicated)
  if (generalGroupsOf(nodeId).length > 0) return
  const processes = layout.workingProcessesOf(nodeId)
  if (!processes.includes(nodeId) || layout.lacksKafka(nodeId) || isOnProbation(layout.image, nodeId)) return
  const offered = processes.map(generalGroupsOf).flatMap((groups) => (groups.length > 1 ? groups : []))
  const group = cheapest(
    offered.filter((one) => one.target[0] === preferredOwnerOf(one) && !one.isNew && !isOffline(layout.image, one)),
    (one) => [one.groupId !== nodeId, -generalGroupsOf(preferredOwnerOf(one)).length, -one.groupId]
  )
  if (group !== undefined) layout.put({ ...group, broker: 0, target: group.target.with(0, nodeId) })
}

/** `givenUp`: nodes that have been fenced for so long that their replicas are rebuilt elsewhere. */
export const reconcile = (image: Image, givenUp: ReadonlySet<number> = new Set()): ReadonlyArray<ShardGroup> => {
  const layout = new Layout(image)
  const online = () => layout.groups.filter((group) => !isOffline(image, group))
  addGroups(layout)
  for (const group of layout.groups) if (group.isNew && isOffline(image, group)) restart(layout, group)
  for (const group of online()) replaceRetiring(layout, group)
  for (const group of online()) retarget(layout, group, givenUp)
  for (const group of online()) chooseBroker(layout, group, givenUp)
  for (const nodeId of layout.brokers) employ(layout, nodeId)
  for (const { nodeId, processOf } of image.locationsByNode.values()) if (processOf !== undefined) employProcess(layout, nodeId)
  for (const group of online()) failOver(layout, group)
  return layout.changes
}
