/**
 * Evens out owners, then primaries, then replicas, by the weights of their groups. Each move narrows the gap between two nodes, so it ends.
 */
import { isOffline } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { GroupWeights } from "./GroupWeights.js"
import { cheapest, Layout, withPreferred } from "./Layout.js"

/** One thing that is spread over nodes: owners, primaries or replicas. */
interface Duty {
  readonly nodeIds: ReadonlyArray<number>
  groupsOn(nodeId: number): ReadonlyArray<ShardGroup>
  /** undefined if the group cannot move this way. */
  moved(group: ShardGroup, from: number, to: number): ShardGroup | undefined
}

/** With measured traffic, a group stays if it is below this share of its node's load, and below the average there. */
const reliefMin = 0.05

/** undefined if the replicas would be spread less. */
const replaced = (layout: Layout, group: ShardGroup, from: number, to: number): ShardGroup | undefined => {
  const others = group.target.filter((nodeId) => nodeId !== from)
  if (others.some((nodeId) => layout.diskOf(nodeId) === to)) return undefined
  return cheapest([to, from], (nodeId) => layout.overlap(nodeId, others)) === to
    ? { ...group, target: group.target.map((one) => (one === from ? to : one)) }
    : undefined
}

const withPrimary = (layout: Layout, group: ShardGroup, from: number, to: number): ShardGroup | undefined =>
  group.target.includes(to) ? { ...group, target: withPreferred(group.target, to) } : replaced(layout, group, from, to)

const owners = (layout: Layout): Duty => ({
  nodeIds: layout.brokers.filter((nodeId) => !layout.lacksKafka(nodeId)),
  groupsOn: (nodeId) => layout.servedBy(nodeId),
  moved: (group, from, to) => {
    // A broker needs a general group for its clients. Without one, the reconciler would move another group to it.
    if (!group.isDedicated && layout.servedBy(from).filter(({ isDedicated }) => !isDedicated).length === 1) return undefined
    const stored = layout.isStoreless(to) ? group : withPrimary(layout, group, group.target[0] as number, to)
    return stored && layout.servedAt(stored, to)
  }
})

const primaries = (layout: Layout): Duty => ({
  nodeIds: layout.available.filter((nodeId) => !layout.isBroker(nodeId)),
  groupsOn: (nodeId) => layout.preferredOn(nodeId),
  moved: (group, from, to) => withPrimary(layout, group, from, to)
})

const replicas = (layout: Layout): Duty => ({
  nodeIds: layout.available,
  groupsOn: (nodeId) => layout.storedOn(nodeId),
  moved: (group, from, to) => (group.target[0] === from ? undefined : replaced(layout, group, from, to))
})

/** The group after the move that evens out the load most; undefined if no move is worth interrupting clients for. */
const bestMove = (image: Image, duty: Duty, weights: GroupWeights, pinned: ReadonlySet<number> = new Set()) => {
  const nodes = duty.nodeIds.map((nodeId) => {
    const groups = duty.groupsOn(nodeId)
    return { nodeId, groups, load: weights.ofAll(groups) }
  })
  const lightestFirst = nodes.toSorted((left, right) => left.load - right.load)
  const moves = nodes.flatMap((from) =>
    from.groups.flatMap((group) => {
      const weight = weights.of(group)
      const isSlight = weights.basis === "traffic" && weight < from.load * Math.min(reliefMin, 1 / from.groups.length)
      if (isSlight || weights.isUnused(group) || pinned.has(group.groupId) || isOffline(image, group)) return []
      const found: Array<{ readonly group: ShardGroup; readonly gain: number }> = []
      for (const to of lightestFirst) {
        const left = from.load - to.load - weight
        // Heavier nodes gain less. Equally light ones remain candidates.
        if (left < weight / 4 || weight * left < (found[0]?.gain ?? 0)) break
        const after = duty.moved(group, from.nodeId, to.nodeId)
        if (after !== undefined) found.push({ group: after, gain: weight * left })
      }
      return found
    })
  )
  return cheapest(moves, ({ gain, group }) => [-gain, group.groupId !== group.target[0], -group.groupId])?.group
}

export const balance = (image: Image, weights = new GroupWeights(image)): ReadonlyArray<ShardGroup> => {
  const layout = new Layout(image)
  for (const duty of [owners(layout), primaries(layout), replicas(layout)]) {
    for (let group = bestMove(image, duty, weights); group !== undefined; group = bestMove(image, duty, weights))
      layout.put(group)
  }
  return layout.changes
}

/** At most one change: the best move of an owner, of a group that is not `pinned`. */
export const moveOneOwner = (image: Image, weights: GroupWeights, pinned: ReadonlySet<number>): ReadonlyArray<ShardGroup> => {
  const layout = new Layout(image)
  const group = bestMove(image, owners(layout), weights, pinned)
  if (group !== undefined) layout.put(group)
  return layout.changes
}

/** The load of each broker that may own groups. */
export const ownerLoads = (image: Image, weights: GroupWeights): ReadonlyArray<number> => {
  const { groupsOn, nodeIds } = owners(new Layout(image))
  return nodeIds.map((nodeId) => weights.ofAll(groupsOn(nodeId)))
}
