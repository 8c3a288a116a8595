/**
 * The nodes and groups of an image while changes to them are planned: each decision sees those before it.
 */
import {
  canServe,
  changed,
  groupsOf,
  isAlive,
  isImplicit,
  nextEpoch,
  preferredOwnerOf,
  storageNodesOf,
  usualCopiesOf,
  withProcesses
} from "@effectmq/metadata/core/placement/Groups"
import { isOnProbation } from "@effectmq/metadata/core/cluster/probation"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { servesKafka } from "@effectmq/metadata/core/placement/Placement"
import { availableNodesOf } from "@effectmq/metadata/core/placement/TopicReplicas"
import type { NodeLocation, ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"

export const isSameSet = (one: ReadonlyArray<number>, other: ReadonlyArray<number>): boolean =>
  one.length === other.length && one.every((nodeId) => other.includes(nodeId))

/** It is where it is to be. */
export const isSettled = (group: ShardGroup): boolean =>
  group.isOpen &&
  group.primary === group.target[0] &&
  group.owner === preferredOwnerOf(group) &&
  isSameSet(group.replicas, group.target)

type Costs<A> = (choice: A) => ReadonlyArray<number | boolean>

/** Costs are compared in their order. */
const byCost = <A>(choices: ReadonlyArray<A>, costsOf: Costs<A>): ReadonlyArray<A> =>
  choices
    .map((choice) => ({ choice, costs: costsOf(choice).map(Number) }))
    .sort((left, right) => left.costs.map((cost, at) => cost - (right.costs[at] ?? 0)).find((by) => by !== 0) ?? 0)
    .map(({ choice }) => choice)

/** The first with the lowest costs. */
export const cheapest = <A>(choices: ReadonlyArray<A>, costsOf: Costs<A>): A | undefined => byCost(choices, costsOf)[0]

export class Layout {
  private readonly groupsById: Map<number, ShardGroup>
  private readonly changedIds = new Set<number>()
  /** The nodes that may be given replicas now. */
  readonly available: ReadonlyArray<number>
  /** The nodes that may be given groups to own now. */
  readonly brokers: ReadonlyArray<number>

  constructor(readonly image: Image) {
    this.groupsById = new Map(groupsOf(image).flatMap((group) => (isImplicit(group) ? [] : [[group.groupId, group]])))
    this.available = availableNodesOf(image)
    this.brokers = [...image.locationsByNode.values()]
      .filter(({ isDraining, nodeId, processOf }) => processOf === undefined && !isDraining && canServe(image, nodeId))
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

  get generalGroups(): ReadonlyArray<ShardGroup> {
    return this.groups.filter(({ isDedicated }) => !isDedicated)
  }

  /** How many general groups the nodes ask for together. A lost broker without storage may never return. */
  get groupsWanted(): number {
    const counts = (nodeId: number) => !this.isDraining(nodeId) && (isAlive(this.image, nodeId) || !this.isStoreless(nodeId))
    return [...this.image.locationsByNode.values()].reduce((sum, { groups, nodeId }) => sum + (counts(nodeId) ? groups : 0), 0)
  }

  /** How many a group can get now, counting nodes that are about to say where they are. */
  get expectedReplicas(): number {
    return storageNodesOf(this.image).filter((nodeId) => isAlive(this.image, nodeId) && !this.isDraining(nodeId)).length
  }

  /** The replicas that a new group is to have; undefined before the first group. */
  get copies(): number | undefined {
    return usualCopiesOf(this.image)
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

  /** A further process drains with its node, or by itself when it retires. */
  isDraining(nodeId: number): boolean {
    return this.locationOf(nodeId)?.isDraining === true || this.locationOf(this.diskOf(nodeId))?.isDraining === true
  }

  /** The processes of the same node that may be given groups now, including this one. */
  workingProcessesOf(nodeId: number): ReadonlyArray<number> {
    return withProcesses(this.image, this.diskOf(nodeId)).filter((one) => canServe(this.image, one) && !this.isDraining(one))
  }

  isStoreless(nodeId: number): boolean {
    return this.image.nodesById.get(String(nodeId))?.isStoreless === true
  }

  isBroker(nodeId: number): boolean {
    return this.image.nodesById.get(String(nodeId))?.roles.includes("broker") === true
  }

  /** Kafka's clients reach other nodes and not this one, so they could not use the partitions that it owns. */
  lacksKafka(nodeId: number): boolean {
    const serving = [...this.image.nodesById.values()].filter(servesKafka)
    return this.isBroker(nodeId) && serving.length > 0 && !serving.some((node) => node.nodeId === nodeId)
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

  /** The groups that the node is to own. */
  servedBy(nodeId: number): ReadonlyArray<ShardGroup> {
    return this.groups.filter((group) => preferredOwnerOf(group) === nodeId)
  }

  /** The live brokers, best first, as owners of a group whose primary is to be this one. */
  ownersFor(group: ShardGroup, primary: number): ReadonlyArray<number> {
    const candidates = [...new Set([group.broker, primary, group.owner, ...this.brokers])].filter((nodeId) =>
      canServe(this.image, nodeId)
    )
    return byCost(candidates, (nodeId) => [
      nodeId !== primary && isOnProbation(this.image, nodeId),
      nodeId !== group.broker,
      this.isDraining(nodeId),
      nodeId !== primary,
      nodeId !== group.owner,
      this.lacksKafka(nodeId),
      this.groups.filter(({ owner }) => owner === nodeId).length
    ])
  }

  /** The changes that begin a new epoch under this primary. A node that is `stopping` is not chosen. Without a live broker the owner stays. */
  passedTo(group: ShardGroup, primary: number, stopping?: number): Partial<ShardGroup> {
    return nextEpoch(group, primary, this.ownersFor(group, primary).find((nodeId) => nodeId !== stopping) ?? group.owner)
  }

  /** The group with this preferred owner, which is also to be its primary if it is to store the group. */
  servedAt(group: ShardGroup, nodeId: number): ShardGroup {
    return group.target.includes(nodeId)
      ? { ...group, broker: 0, target: withPreferred(group.target, nodeId) }
      : { ...group, broker: nodeId }
  }

  storedOn(nodeId: number): ReadonlyArray<ShardGroup> {
    return this.groups.filter(({ target }) => target.includes(nodeId))
  }
}

export const withPreferred = (target: ReadonlyArray<number>, nodeId: number): ReadonlyArray<number> => [
  nodeId,
  ...target.filter((other) => other !== nodeId)
]
