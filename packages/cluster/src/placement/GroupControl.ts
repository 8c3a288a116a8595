/**
 * What operators see of shard groups and do with them, through any node. A command only sets targets: the primaries move the data.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { isOnProbation } from "@effectmq/metadata/core/cluster/probation"
import { groupsReducedWithout } from "@effectmq/metadata/core/deciders/decideGroups"
import {
  changed,
  groupOf,
  groupsOf,
  isAlive,
  isImplicit,
  isOffline,
  preferredOwnerOf,
  withProcesses
} from "@effectmq/metadata/core/placement/Groups"
import { holdingsOfGroups } from "@effectmq/metadata/core/placement/Holdings"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { chosenReplicas } from "@effectmq/metadata/core/placement/TopicReplicas"
import { partitionCountsByGroup, topicsWithReplicas } from "@effectmq/metadata/core/image/topicSummaries"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { GroupMoves, GroupProgress, GroupStatus, RemovalLoss } from "@effectmq/schemas/admin/ShardGroups"
import { InvalidField, InvalidMembership, type MetadataError, UnknownNode } from "@effectmq/schemas/metadata/MetadataError"
import type { NodeLocation, ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import * as Effect from "effect/Effect"
import { ClusterContext } from "../ClusterContext.js"
import { balance as balanced } from "./core/balance.js"
import { GroupWeights } from "./core/GroupWeights.js"
import { isSameSet, Layout, withPreferred } from "./core/Layout.js"
import { reconcile } from "./core/reconcile.js"

export const stateOf = (image: Image, group: ShardGroup): GroupStatus["state"] => {
  const { copies, inSync, isOpen, owner, primary, replicas, target } = group
  if (isOffline(image, group)) return "offline"
  if (!isOpen || !isAlive(image, owner) || !isAlive(image, primary)) return "recovering"
  const goes = (from: number, to: number) => from !== to && isAlive(image, to) && !isOnProbation(image, to)
  if (!isSameSet(replicas, target) || goes(primary, target[0] as number) || goes(owner, preferredOwnerOf(group))) return "moving"
  return inSync.filter((nodeId) => isAlive(image, nodeId)).length < copies ? "degraded" : "online"
}

export const statusOf = (image: Image, progress: ReadonlyArray<GroupProgress> = []): ReadonlyArray<GroupStatus> => {
  const layout = new Layout(image)
  const counts = partitionCountsByGroup(image)
  return groupsOf(image).map((group) => {
    const { copies, epoch, groupId, isDedicated, owner, primary, replicas, target } = group
    return {
      groupId,
      state: stateOf(image, group),
      owner,
      primary,
      epoch,
      replicas,
      inSync: group.inSync.filter((nodeId) => isAlive(image, nodeId)),
      target,
      copies,
      isDedicated,
      sharesHost: replicas.some((nodeId) => layout.overlap(nodeId, replicas)[0] > 0),
      partitions: counts.get(groupId) ?? 0,
      followers: [],
      ...progress.find((one) => one.groupId === groupId)
    }
  })
}

/** How far the drain of a node has come. It keeps the replicas that no other node can take. */
export const drainOf = (image: Image, nodeId: number): "draining" | "drained" | undefined => {
  if (image.locationsByNode.get(String(nodeId))?.isDraining !== true) return undefined
  const isNeededBy = ({ owner, primary, replicas, target }: ShardGroup) =>
    withProcesses(image, nodeId).some((id) => id === owner || id === primary || (replicas.includes(id) && !target.includes(id)))
  return groupsOf(image).some(isNeededBy) ? "draining" : "drained"
}

/** The same groups as a node without a quorum reports them. It can serve none of them, and does not know whether other nodes do. */
export const withoutQuorum = (groups: ReadonlyArray<GroupStatus>, ageMs: number): ReadonlyArray<GroupStatus> =>
  groups.map((group) => ({ ...group, state: "offline", lastKnown: { state: group.state, ageMs } }))

/** Includes the further processes of the node, which share its data directory. `sharedEngines`: their partitions outlive every node. */
export const lossOf = (image: Image, nodeId: number, sharedEngines: ReadonlyArray<string>): RemovalLoss => {
  const nodeIds = withProcesses(image, nodeId)
  const lostGroups = groupsOf(image).flatMap(({ groupId, replicas }) =>
    replicas.every((id) => nodeIds.includes(id)) ? [groupId] : []
  )
  // Of two replicas each has all that was acknowledged.
  const reduced = groupsReducedWithout(image, nodeId).filter(({ groupId }) => (groupOf(image, groupId)?.replicas.length ?? 0) > 2)
  const holdings = holdingsOfGroups(image, lostGroups, ({ engine }) => !sharedEngines.includes(engine))
  return { lostGroups, ...holdings, reducedGroups: reduced.map(({ groupId }) => groupId) }
}

interface Change {
  readonly groups: ReadonlyArray<ShardGroup>
  readonly locations: ReadonlyArray<NodeLocation>
}

const withChange = (image: Image, { groups, locations }: Change): Image => ({
  ...image,
  groupsById: groups.reduce((table, one) => table.set(String(one.groupId), one), image.groupsById),
  locationsByNode: locations.reduce((table, one) => table.set(String(one.nodeId), one), image.locationsByNode)
})

const lacksGroup = ({ nodesById }: Image, nodeId: number) =>
  new InvalidMembership({
    nodeId,
    reason:
      nodesById.size < 2
        ? "it is the only node: add others first"
        : "it has not registered its shard group yet: try again when it is ready"
  })

/** Answers the moves that follow from the change. It is decided again if a primary has changed a group meanwhile. */
const change = (
  decide: (layout: Layout) => Change | MetadataError,
  isDryRun = false
): Effect.Effect<GroupMoves, MetadataError, Metadata | Controller> =>
  Effect.gen(function* () {
    const image = yield* (yield* Metadata).sync
    // A node that is down may never return to record its group, so only a live one is waited for.
    const fixed = groupsOf(image).find((group) => isImplicit(group) && isAlive(image, group.owner))
    if (fixed !== undefined) return yield* lacksGroup(image, fixed.owner)
    const decided = decide(new Layout(image))
    if ("_tag" in decided) return yield* Effect.fail(decided)
    if (!isDryRun) yield* (yield* Controller).submit({ _tag: "ChangeGroups", ...(yield* stamp), ...decided })
    const after = withChange(image, decided)
    const moves = groupsOf(withChange(after, { groups: reconcile(after), locations: [] })).flatMap((group) => {
      const before = groupOf(image, group.groupId) ?? group
      const toOwner = preferredOwnerOf(group)
      if (String(before.target) === String(group.target) && preferredOwnerOf(before) === toOwner) return []
      const from = withPreferred(before.replicas, before.primary)
      return [{ groupId: group.groupId, from, to: group.target, fromOwner: before.owner, toOwner }]
    })
    return { moves }
  }).pipe(Effect.retry({ times: 10, while: (error) => error._tag === "InvalidField" && error.field === "revision" }))

export const drain = (nodeId: number, isDraining = true) =>
  change((layout) => {
    const location = layout.locationOf(nodeId)
    if (location === undefined)
      return layout.image.nodesById.has(String(nodeId)) ? lacksGroup(layout.image, nodeId) : new UnknownNode({ nodeId })
    if (location.processOf !== undefined)
      return new InvalidMembership({ nodeId, reason: `it is a process of node ${location.processOf}: drain that` })
    const isOnlyOne = (nodeIds: ReadonlyArray<number>) => isSameSet(nodeIds, [nodeId])
    if (isDraining && (isOnlyOne(layout.available) || isOnlyOne(layout.brokers)))
      return new InvalidMembership({ nodeId, reason: "no other node can take its groups" })
    return { groups: [], locations: [{ ...location, isDraining }] }
  })

/** Also begins to spread connections, which continues in the background on this node. */
export const balance = (isDryRun: boolean): Effect.Effect<GroupMoves, MetadataError, Metadata | Controller> =>
  Effect.gen(function* () {
    const balancer = (yield* ClusterContext).groups?.balancer
    const { connections = [], traffic } = balancer === undefined ? {} : yield* balancer.measure
    const { moves } = yield* change(
      ({ image }) => ({ groups: balanced(image, new GroupWeights(image, traffic)), locations: [] }),
      isDryRun
    )
    if (!isDryRun && balancer !== undefined) yield* balancer.spreadConnections
    return { moves, weighedBy: new GroupWeights((yield* Metadata).image(), traffic).basis, connections }
  })

/** Dedicated groups stay as they are, and no topic gets fewer replicas than it has chosen. */
export const replicate = (copies: number) =>
  change(({ available, generalGroups, image }) => {
    if (copies > available.length) {
      const reason = `each replica needs its own storage node, and the number of available storage nodes is ${available.length}`
      return new InvalidField({ field: "replicas", value: String(copies), reason })
    }
    const chosen = chosenReplicas(topicsWithReplicas(image))
    const groups = generalGroups.map((group) => changed(group, { copies: Math.max(copies, chosen.get(group.groupId) ?? 1) }))
    return { groups, locations: [] }
  })
