/**
 * Removes a node from the cluster. A running node is drained first, so that its removal loses nothing.
 *
 * Invariant: data is given up only if the caller accepts that.
 */
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Controller } from "@effectmq/metadata/Controller"
import { groupsOf, isAlive, isOffline, quorumOf, withProcesses } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { losesData, repeatRemovalAdvice } from "@effectmq/schemas/admin/ShardGroups"
import { InvalidMembership, type MetadataError, MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Schedule from "effect/Schedule"
import { isSameSet } from "../placement/core/Layout.js"
import { reconcile } from "../placement/core/reconcile.js"
import { drain, lossOf } from "../placement/GroupControl.js"

/** `accept`: the node is removed at once, whatever is lost. */
export type LossPolicy = "accept" | "refuse"

/** The node is down, so the data that only it has cannot be moved. */
export class RemovalLosesData extends InvalidMembership {}

const pollMs = 250
/** Below the five minutes after which common HTTP clients give up. */
const pollsMax = 240_000 / pollMs
/** Moves that only spare clients a failover, or keep the number of replicas, do not hold a removal up for longer. */
const optionalPollsMax = 10_000 / pollMs
/** Messages that waited on the node during a move still have to reach their new owners, and a removed node reaches nobody. */
const settlePolls = 2000 / pollMs
const probesMax = 10
const electionMsMax = 10_000

/** A node that has just died is not fenced yet, and a busy one may miss a call. So this waits until the node answers or is fenced. */
export const isRunning = (nodeId: number): Effect.Effect<boolean, never, ClusterControl | Metadata> =>
  Effect.gen(function* () {
    const [control, metadata] = yield* Effect.all([ClusterControl, Metadata])
    for (let probes = 0; probes < probesMax && isAlive(metadata.image(), nodeId); probes++) {
      if ((yield* control.imageVersionOf(nodeId)) !== undefined) return true
      yield* Effect.sleep(2 * pollMs)
    }
    return isAlive(metadata.image(), nodeId)
  })

const idsOf = (groups: ReadonlyArray<ShardGroup>): string => groups.map(({ groupId }) => groupId).join(", ")

/** The groups that have too few other replicas in sync to continue without the node. */
const groupsThatNeed = (image: Image, nodeId: number): ReadonlyArray<ShardGroup> => {
  const leaving = withProcesses(image, nodeId)
  return groupsOf(image).filter(({ inSync, replicas }) => {
    const others = inSync.filter((other) => !leaving.includes(other) && isAlive(image, other))
    const othersMin = Math.max(1, Math.min(quorumOf(replicas), replicas.length - 1))
    return replicas.some((id) => leaving.includes(id)) && others.length < othersMin
  })
}

const isStillMoving = (image: Image, nodeId: number): boolean => {
  const leaving = withProcesses(image, nodeId)
  return [...groupsOf(image), ...reconcile(image)].some(
    ({ owner, primary, replicas, target }) =>
      leaving.includes(owner) ||
      leaving.includes(primary) ||
      (replicas.some((id) => leaving.includes(id)) && !isSameSet(replicas, target))
  )
}

const refusal = (nodeId: number, problem: string) =>
  new InvalidMembership({
    nodeId,
    reason: `cannot remove node ${nodeId}: ${problem}. To accept the loss, use effectmq cluster remove ${nodeId} --force`
  })

const awaitMoves = (nodeId: number): Effect.Effect<void, MetadataError, Metadata> =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    let owned = ""
    for (let polls = 0, calmPolls = 0; ; polls++) {
      const image = metadata.image()
      const [leaving, ownedBefore] = [withProcesses(image, nodeId), owned]
      owned = idsOf(groupsOf(image).filter(({ owner }) => leaving.includes(owner)))
      const needing = groupsThatNeed(image, nodeId)
      const isCalm = needing.length === 0 && (polls >= optionalPollsMax || !isStillMoving(image, nodeId))
      calmPolls = isCalm && owned === ownedBefore ? calmPolls + 1 : 0
      if (calmPolls > settlePolls) return
      const offline = needing.filter((group) => isOffline(image, group))
      if (offline.length > 0)
        return yield* refusal(nodeId, `the shard groups ${idsOf(offline)} are offline, so their data cannot be moved`)
      const stuck = needing.filter(({ replicas, target }) => isSameSet(replicas, target))
      if (stuck.length > 0 && polls >= optionalPollsMax)
        return yield* refusal(
          nodeId,
          `the shard groups ${idsOf(stuck)} have too few other replicas in sync, and no node can take its place`
        )
      if (polls >= pollsMax && calmPolls === 0) {
        const message = `node ${nodeId} is not removed yet, because the shard groups ${idsOf(needing) || owned} are still moving. ${repeatRemovalAdvice}`
        return yield* new MetadataUnavailable({ reason: "busy", message })
      }
      yield* Effect.sleep(pollMs)
    }
  })

const drainAndRemove = (nodeId: number) =>
  Effect.gen(function* () {
    const [control, metadata] = yield* Effect.all([ClusterControl, Metadata])
    const wasDraining = metadata.image().locationsByNode.get(String(nodeId))?.isDraining === true
    const drained = yield* Effect.result(drain(nodeId))
    if (Result.isFailure(drained)) {
      if (drained.failure._tag === "MetadataUnavailable") return yield* drained.failure
      const needing = groupsThatNeed(metadata.image(), nodeId)
      if (needing.length === 0) return yield* control.removeNode(nodeId)
      return yield* refusal(nodeId, `the shard groups ${idsOf(needing)} need it and cannot be moved (${drained.failure.message})`)
    }
    // A refused removal leaves the node in service.
    yield* Effect.tapError(Effect.andThen(awaitMoves(nodeId), control.removeNode(nodeId)), ({ _tag }) =>
      _tag === "InvalidMembership" && !wasDraining ? Effect.ignore(drain(nodeId, false)) : Effect.void
    )
  })

export const removeNode = (
  nodeId: number,
  policy: LossPolicy
): Effect.Effect<void, MetadataError, ClusterControl | Controller | Metadata> =>
  Effect.gen(function* () {
    const [control, metadata] = yield* Effect.all([ClusterControl, Metadata])
    if (policy === "accept") return yield* control.removeNode(nodeId)
    // An election is waited out.
    const schedule = Schedule.upTo(Schedule.spaced(pollMs), { duration: electionMsMax })
    yield* Effect.retry(metadata.sync, { schedule, while: () => metadata.fault() === undefined })
    if (yield* isRunning(nodeId)) return yield* drainAndRemove(nodeId)
    const loss = lossOf(metadata.image(), nodeId, [])
    if (losesData(loss)) {
      const groupIds = [...loss.lostGroups, ...loss.reducedGroups].join(", ")
      const reason = `cannot remove node ${nodeId}: it is down, so the data of the shard groups ${groupIds} cannot be moved`
      return yield* new RemovalLosesData({ nodeId, reason })
    }
    yield* control.removeNode(nodeId)
  })
