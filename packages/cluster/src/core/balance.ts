/**
 * Evens out owners, then primaries, then replicas. A group weighs as much as it has partitions and slots. Each move narrows the gap between two nodes, so it ends.
 */
import { isOffline } from "@effectmq/metadata/core/Groups"
import type { Image } from "@effectmq/metadata/core/Image"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { cheapest, Layout, withPreferred } from "./Layout.js"

export const balance = (image: Image): ReadonlyArray<ShardGroup> => {
  const layout = new Layout(image)
  const counts = new Map<number, number>()
  for (const { owners = [] } of image.topicsByName.values()) for (const id of owners) counts.set(id, (counts.get(id) ?? 0) + 1)
  const weightOf = ({ groupId }: ShardGroup) => 1 + (counts.get(groupId) ?? 0)

  /** undefined if the replicas would be spread less. */
  const replaced = (group: ShardGroup, from: number, to: number): ShardGroup | undefined => {
    const others = group.target.filter((nodeId) => nodeId !== from)
    if (others.some((nodeId) => layout.diskOf(nodeId) === to)) return undefined
    return cheapest([to, from], (nodeId) => layout.overlap(nodeId, others)) === to
      ? { ...group, target: group.target.map((one) => (one === from ? to : one)) }
      : undefined
  }

  const even = (
    nodeIds: ReadonlyArray<number>,
    groupsOn: (nodeId: number) => ReadonlyArray<ShardGroup>,
    moved: (group: ShardGroup, from: number, to: number) => ShardGroup | undefined
  ): void => {
    for (;;) {
      const nodes = nodeIds.map((nodeId) => {
        const groups = groupsOn(nodeId)
        return { nodeId, groups, load: groups.reduce((sum, group) => sum + weightOf(group), 0) }
      })
      const moves = nodes.flatMap((from) =>
        from.groups.flatMap((group) =>
          nodes.flatMap((to) => {
            const left = from.load - to.load - weightOf(group)
            // A move interrupts clients: it is not made for a small difference, nor for a group without partitions.
            const isWorth = left >= weightOf(group) / 4 && counts.has(group.groupId) && !isOffline(image, group)
            const after = isWorth ? moved(group, from.nodeId, to.nodeId) : undefined
            return after === undefined ? [] : [{ group: after, gain: weightOf(group) * left }]
          })
        )
      )
      const best = cheapest(moves, ({ gain, group }) => [-gain, group.groupId !== group.target[0], -group.groupId])
      if (best === undefined) return
      layout.put(best.group)
    }
  }

  const withPrimary = (group: ShardGroup, from: number, to: number) =>
    group.target.includes(to) ? { ...group, target: withPreferred(group.target, to) } : replaced(group, from, to)

  even(
    layout.brokers.filter((nodeId) => !layout.lacksKafka(nodeId)),
    (nodeId) => layout.servedBy(nodeId),
    (group, _, to) => {
      const stored = layout.isStoreless(to) ? group : withPrimary(group, group.target[0] as number, to)
      return stored && layout.servedAt(stored, to)
    }
  )
  even(
    layout.available.filter((nodeId) => !layout.isBroker(nodeId)),
    (nodeId) => layout.preferredOn(nodeId),
    withPrimary
  )
  even(
    layout.available,
    (nodeId) => layout.storedOn(nodeId),
    (group, from, to) => (group.target[0] === from ? undefined : replaced(group, from, to))
  )
  return layout.changes
}
