/**
 * The nodes and groups of an image while changes to them are planned: each decision sees those before it.
 */
import { changed, groupsOf, isAlive, isImplicit } from "@effectmq/metadata/core/Groups"
import type { Image } from "@effectmq/metadata/core/Image"
import { servesKafka } from "@effectmq/metadata/core/Placement"
import type { NodeLocation, ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"

export const isSameSet = (one: ReadonlyArray<number>, other: ReadonlyArray<number>): boolean =>
  one.length === other.length && one.every((nodeId) => other.includes(nodeId))

/** It is where it is to be. */
export const isSettled = ({ isOpen, owner, replicas, target }: ShardGroup): boolean =>
  isOpen && owner === target[0] && isSameSet(replicas, target)

/** The first with the lowest costs, which are compared in their order. */
export const cheapest = <A>(
  choices: ReadonlyArray<A>,
  costsOf: (choice: A) => ReadonlyArray<number | boolean>
): A | undefined => {
  const priced = choices.map((choice) => ({ choice, costs: costsOf(choice).map(Number) }))
  return priced.sort((left, right) => left.costs.map((cost, at) => cost - (right.costs[at] ?? 0)).find((by) => by !== 0) ?? 0)[0]
    ?.choice
}

export class Layout {
  private readonly groupsById: Map<number, ShardGroup>
  private readonly changedIds = new Set<number>()
  /** The nodes that may be given replicas now. */
  readonly available: ReadonlyArray<number>

  constructor(readonly image: Image) {
    this.groupsById = new Map(groupsOf(image).flatMap((group) => (isImplicit(group) ? [] : [[group.groupId, group]])))
    this.available = [...image.locationsByNode.values()]
      .filter(({ isDraining, nodeId, processOf }) => processOf === undefined && !isDraining && isAlive(image, nodeId))
      .map(({ nodeId }) => nodeId)
      .sort((left, right) => left - right)
  }

  get groups(): ReadonlyArray<ShardGroup> {
    return [...this.groupsById.values()]
  }

  /** With their next revisions. */
  get changes(): ReadonlyArray<ShardGroup> {
    return this.groups.filter(({ groupId }) => this.changedIds.has(groupId)).map((group) => changed(group, {}))
  }

  /** How many groups the nodes ask for together. */
  get groupsWanted(): number {
    return [...this.image.locationsByNode.values()].reduce(
      (sum, { groups, nodeId }) => sum + (this.isDraining(nodeId) ? 0 : groups),
      0
    )
  }

  /** The replicas that a new group is to have; undefined before the first group. */
  get copies(): number | undefined {
    return this.groupsById.size === 0 ? undefined : Math.max(...this.groups.map(({ copies }) => copies))
  }

  put(group: ShardGroup): void {
    this.groupsById.set(group.groupId, group)
    this.changedIds.add(group.groupId)
  }

  locationOf(nodeId: number): NodeLocation | undefined {
    return this.image.locationsByNode.get(String(nodeId))
  }

  /** The processes of one node share a disk, so they hold one replica between them. */
  diskOf(nodeId: number): number {
    return this.locationOf(nodeId)?.processOf ?? nodeId
  }

  isDraining(nodeId: number): boolean {
    return this.locationOf(this.diskOf(nodeId))?.isDraining === true
  }

  /** Kafka's clients reach other nodes and not this one, so they could not use the partitions that it owns. */
  lacksKafka(nodeId: number): boolean {
    const serving = [...this.image.nodesById.values()].filter(servesKafka)
    return serving.length > 0 && !serving.some((node) => node.nodeId === nodeId)
  }

  /** How many of the others are on the node's host, and in its rack. */
  overlap(nodeId: number, others: ReadonlyArray<number>): readonly [host: number, rack: number] {
    const own = this.locationOf(nodeId)
    const sharing = (field: "host" | "rack") =>
      others.filter((other) => other !== nodeId && own?.[field] !== undefined && this.locationOf(other)?.[field] === own[field])
        .length
    return [sharing("host"), sharing("rack")]
  }

  preferredOn(nodeId: number): ReadonlyArray<ShardGroup> {
    return this.groups.filter(({ target }) => target[0] === nodeId)
  }

  storedOn(nodeId: number): ReadonlyArray<ShardGroup> {
    return this.groups.filter(({ target }) => target.includes(nodeId))
  }
}

export const withPreferred = (target: ReadonlyArray<number>, nodeId: number): ReadonlyArray<number> => [
  nodeId,
  ...target.filter((other) => other !== nodeId)
]
