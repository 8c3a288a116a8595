/**
 * What the metadata leader changes about shard groups: it creates them, replaces lost owners, and says where replicas are to be.
 * It never changes `replicas`: the owner does, once the new ones have the data.
 */
import { implicitGroup, isAlive, isOffline, nextEpoch } from "@effectmq/metadata/core/Groups"
import type { Image } from "@effectmq/metadata/core/Image"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { cheapest, Layout, withPreferred } from "./Layout.js"

/** Above the numbers that nodes usually have. */
const firstGroupId = 1001

const addGroups = (layout: Layout): void => {
  const { available, copies = 1, image } = layout
  if (available.length < 2) return
  for (let groupId = firstGroupId; layout.groups.length < layout.groupsWanted; groupId++) {
    if (image.groupsById.has(String(groupId)) || image.nodesById.has(String(groupId))) continue
    const owner = cheapest(available, (nodeId) => [layout.preferredOn(nodeId).length]) as number
    layout.put({ ...implicitGroup(owner), groupId, epoch: 1, isOpen: false, copies })
  }
}

/** Any live replica will do: one that finds another ahead of it passes the group on. */
const failOver = (layout: Layout, group: ShardGroup): void => {
  const alive = group.replicas.filter((nodeId) => isAlive(layout.image, nodeId))
  if (alive.includes(group.owner)) return
  const owner = cheapest(alive, (nodeId) => [
    !group.inSync.includes(nodeId),
    layout.lacksKafka(nodeId),
    layout.isDraining(nodeId),
    layout.groups.filter((other) => other.owner === nodeId).length
  ]) as number
  layout.put({ ...group, ...nextEpoch(group, owner), inSync: group.inSync.filter((nodeId) => alive.includes(nodeId)) })
}

const retarget = (layout: Layout, group: ShardGroup, givenUp: ReadonlySet<number>): void => {
  const { image } = layout
  const { copies, replicas } = group
  const isRegistered = (nodeId: number) => image.nodesById.has(String(nodeId))
  const stays = (nodeId: number) =>
    !layout.isDraining(nodeId) &&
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
    const next = spare ?? replicas.find((nodeId) => isRegistered(nodeId) && isFree(nodeId))
    if (next === undefined) break
    target.push(next)
  }
  const preferred = cheapest(target, (nodeId) => [
    layout.isDraining(nodeId),
    nodeId !== group.target[0],
    !isAlive(image, nodeId),
    layout.lacksKafka(nodeId),
    layout.preferredOn(nodeId).length
  ]) as number
  const isSame =
    preferred === group.target[0] && target.length === group.target.length && target.every((one) => group.target.includes(one))
  if (!isSame) layout.put({ ...group, target: withPreferred(target, preferred) })
}

/** A node without a group relays all its clients. It takes over one that it stores anyway. */
const employ = (layout: Layout, nodeId: number): void => {
  if (layout.preferredOn(nodeId).length > 0 || layout.lacksKafka(nodeId)) return
  const siblingsOf = ({ target }: ShardGroup) => layout.preferredOn(target[0] as number).length - 1
  const group = cheapest(layout.storedOn(nodeId), (one) => [-siblingsOf(one), one.groupId !== nodeId, -one.groupId])
  if (group !== undefined && siblingsOf(group) > 0) layout.put({ ...group, target: withPreferred(group.target, nodeId) })
}

/** `givenUp`: nodes that have been fenced for so long that their replicas are rebuilt elsewhere. */
export const reconcile = (image: Image, givenUp: ReadonlySet<number> = new Set()): ReadonlyArray<ShardGroup> => {
  const layout = new Layout(image)
  const online = () => layout.groups.filter((group) => !isOffline(image, group))
  addGroups(layout)
  for (const group of online()) failOver(layout, group)
  for (const group of online()) retarget(layout, group, givenUp)
  for (const nodeId of layout.available) employ(layout, nodeId)
  return layout.changes
}
