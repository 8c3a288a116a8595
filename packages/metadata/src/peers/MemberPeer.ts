/**
 * What a member of the Raft group answers to the other nodes.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { ClusterStatus, NodeReport } from "@effectmq/schemas/admin/Cluster"
import { planChange } from "@effectmq/raft/core/MembershipChange"
import type { RaftNodeService } from "@effectmq/raft/RaftNode"
import type { RaftStatus } from "@effectmq/raft/driver/RaftStatus"
import { InvalidField, InvalidMembership, MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import { metadataCommandCodec } from "@effectmq/schemas/metadata/MetadataCodec"
import type { Member, Membership } from "@effectmq/schemas/raft/Membership"
import type { ChangeOfMembership, SubmitOutcome, SubmittedCommand } from "@effectmq/schemas/rpc/MetadataRpcs"
import { version } from "@effectmq/schemas/Version"
import { upgradeNeededToJoin } from "../core/cluster/compatibility.js"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { ClusterPeersService, MetadataPeer } from "../ClusterPeers.js"
import { keyDemandOf } from "../core/cluster/admission.js"
import { hashToHex } from "../core/log/EntryChain.js"
import type { Image } from "../core/image/Image.js"
import type { MetadataMachine } from "../replication/MetadataMachine.js"
import { follow } from "../replication/FollowSource.js"
import { makeImageHash } from "../replication/imageHash.js"
import { leaderLost, notLeader, refusedBy } from "../replication/Outcomes.js"
import type { FailureDetector } from "../liveness/FailureDetector.js"
import type { NodeLiveness } from "../liveness/NodeLiveness.js"
import { settledMembership } from "../membership/MembershipWatch.js"
import { isOutside, type MembershipState } from "../membership/MembershipState.js"
import { membershipErrorOf, readUnavailableOf, unavailableOf } from "../replication/raftErrors.js"
import { rebuildSourceOf, rebuildStore } from "../recovery/RebuildSource.js"
import type { TimeKeeper } from "../time/TimeKeeper.js"
import { uptimeMs } from "../time/uptime.js"

export interface MemberPeerParts {
  readonly raft: RaftNodeService
  readonly machine: MetadataMachine
  readonly nodeLiveness: NodeLiveness
  readonly detector: FailureDetector
  readonly peers: ClusterPeersService
  readonly time?: Pick<TimeKeeper, "exchange">
  readonly report: Effect.Effect<NodeReport>
  readonly status: Effect.Effect<ClusterStatus>
}

/** A caller cannot make this node keep its commands for longer. */
const waitMsMost = 60_000
const catchUpLagMax = 100
/** Whoever asks who this is waits no longer than a second. */
const confirmMsMax = 500
/** Of the entry that every first member writes for itself. */
const bootstrapIndex = 1
const catchUpPollMs = 50
/** A member that does not answer for so long is taken for gone where another one is to be taken out. */
const answerMsMax = 5_000

const roleOf = ({ role }: RaftStatus): NodeReport["role"] => (role === "preCandidate" ? "candidate" : role)

/** Who was taken out goes on believing in the leader it heard last, for nobody tells it of another. */
export const isStale = (status: RaftStatus): boolean =>
  status.leaderId === 0 || (status.fenced ?? status.noSpace) !== undefined || isOutside(status)

/** Whether this node does its part, and why it cannot, for now or for good. */
const standingOf = (status: RaftStatus, membershipState: MembershipState): Pick<NodeReport, "standing" | "fault"> => {
  const problem = membershipState.look(status)
  if (problem === undefined) return { standing: status.membership.members.length === 0 ? "joining" : "alive" }
  const { kind, why } = problem
  return { standing: kind, fault: kind === "noSpace" ? `waits for space: ${why}` : why }
}

/** The machine is asked for commands alone; where it has stopped, Raft goes on without it. */
const appliedIndexOf = ({ appliedIndex }: RaftStatus, { fault, replica }: MetadataMachine): number =>
  fault === undefined ? Math.max(appliedIndex, replica.point.index) : replica.point.index

const leaderAddress = ({ leaderId, membership }: RaftStatus): { readonly address?: string } => {
  const member = membership.members.find(({ nodeId }) => nodeId === leaderId)
  return member === undefined ? {} : { address: member.address }
}

const noLeaderHere = ({ leaderId }: RaftStatus) =>
  new MetadataUnavailable({
    reason: "no-leader",
    message: leaderId === 0 ? "this node knows of no leader" : `node ${leaderId} is the leader, not this one`
  })

/** Whether the membership is already what the change makes of it, as when the change is tried again. */
const isSo = ({ voters, outgoingVoters, learners, members }: Membership, change: ChangeOfMembership): boolean => {
  const isMember = (member: Member) => members.some((one) => one.nodeId === member.nodeId && one.address === member.address)
  if (outgoingVoters.length > 0) return false
  switch (change._tag) {
    case "AddLearner":
      return learners.includes(change.member.nodeId) && isMember(change.member)
    case "Promote":
      return voters.includes(change.nodeId)
    case "Remove":
      return !members.some(({ nodeId }) => nodeId === change.nodeId)
    case "SetAddress":
      return isMember(change.member)
  }
}

/**
 * Why a voter cannot be taken out now: those that stay would have no majority of members that are there, so that nobody could lead any
 * more. A member that never came up could then not even begin, since it asks the others' leader whether it is known. There is who
 * answered in the last `withinMs`.
 */
const leavesNoMajority = (status: RaftStatus, nodeId: number, withinMs: number): InvalidMembership | undefined => {
  const { membership, followers, nodeId: own } = status
  if (!membership.voters.includes(nodeId)) return undefined
  const rest = membership.voters.filter((voter) => voter !== nodeId)
  const isThere = (voter: number) =>
    voter === own || followers.some((one) => one.nodeId === voter && one.matchIndex > 0 && one.silentMs < withinMs)
  const missing = rest.filter((voter) => !isThere(voter))
  // Nor is the last one taken out: Raft says so.
  if (missing.length * 2 < rest.length || rest.length === 0) return undefined
  const silent = missing.length === 1 ? `${missing[0]} does not answer` : `${missing.join(", ")} do not answer`
  const reason = `cannot remove node ${nodeId}: of the remaining voters ${silent}, so they would have no majority`
  return new InvalidMembership({ nodeId, reason })
}

/** A node that is known to the cluster and no member of the Raft group. */
const isListedOnly = ({ membership }: RaftStatus, { nodesById }: Image, nodeId: number): boolean =>
  nodesById.has(String(nodeId)) && !membership.members.some((member) => member.nodeId === nodeId)

/** This node takes part no more: for the caller that is as if the leader were lost. */
const seenFromElsewhere = (outcome: SubmitOutcome): SubmitOutcome => {
  if (outcome._tag !== "Unavailable") return outcome
  if (outcome.error.reason === "closed") return notLeader(0, 0)
  return outcome.error.reason === "fenced" ? leaderLost : outcome
}

/** How this member stands. */
export const report = (
  raft: RaftNodeService,
  machine: MetadataMachine,
  membershipState: MembershipState
): Effect.Effect<NodeReport> => {
  const { replica } = machine
  const imageHash = makeImageHash()
  return Effect.suspend(() => {
    const { image, point } = replica
    const appliedIndex = appliedIndexOf(raft.status(), machine)
    return Effect.map(imageHash(image), (hash): NodeReport => {
      const status = raft.status()
      return {
        nodeId: status.nodeId,
        release: version,
        role: roleOf(status),
        term: status.term,
        leaderId: status.leaderId,
        firstIndex: status.firstIndex,
        lastIndex: status.lastIndex,
        commitIndex: status.commitIndex,
        appliedIndex,
        snapshotIndex: status.snapshotIndex,
        imageVersion: image.version,
        chainHash: hashToHex(point.hash),
        imageHash: hash,
        ...standingOf(status, membershipState)
      }
    })
  })
}

export const make = (parts: MemberPeerParts): MetadataPeer<never> => {
  const { raft, machine, nodeLiveness, detector, peers, time, report, status } = parts
  const { replica, view } = machine

  /** All of a call are answered together: none costs a fiber of its own. */
  const submitAll = (term: number, deadlineMs: number, commands: ReadonlyArray<SubmittedCommand>) =>
    awaitCallback<ReadonlyArray<SubmitOutcome>>((resume) => {
      const outcomes = new Array<SubmitOutcome>(commands.length)
      const takeBacks: Array<() => void> = []
      let waiting = commands.length
      const answered = (at: number, outcome: SubmitOutcome) => {
        outcomes[at] = outcome
        if (--waiting === 0) resume(Effect.succeed(outcomes))
      }
      if (waiting === 0) return resume(Effect.succeed(outcomes))
      for (const [at, { line, basisVersion, attempt }] of commands.entries()) {
        const command = metadataCommandCodec.decode(line)
        if (Result.isFailure(command)) {
          const error = new InvalidField({ field: "command", value: line.slice(0, 200), reason: command.failure.message })
          answered(at, refusedBy(error))
          continue
        }
        const answer = (outcome: SubmitOutcome) => answered(at, seenFromElsewhere(outcome))
        takeBacks.push(machine.offer(term, { command: command.success, basisVersion, attempt, deadlineMs, answer }))
      }
      return Effect.sync(() => {
        for (const takeBack of takeBacks) takeBack()
      })
    })

  const caughtUp = (nodeId: number): Effect.Effect<void, MetadataUnavailable | InvalidMembership> =>
    Effect.suspend(() => {
      const status = raft.status()
      if (status.role !== "leader") return Effect.fail(noLeaderHere(status))
      if (!status.membership.learners.includes(nodeId)) {
        // Perhaps since another operator did the same.
        const votes = status.membership.voters.includes(nodeId)
        return Effect.fail(new InvalidMembership({ nodeId, reason: votes ? "it is already a voter" : "it is not a learner" }))
      }
      const progress = status.followers.find((follower) => follower.nodeId === nodeId)
      const isNear = progress?.state === "replicate" && progress.matchIndex + catchUpLagMax >= status.lastIndex
      return isNear ? Effect.void : Effect.andThen(Effect.sleep(catchUpPollMs), caughtUp(nodeId))
    })

  /** Until enough of those that stay have answered from now on: one that just died was heard of a moment ago. */
  const aMajorityStays = (nodeId: number): Effect.Effect<void, MetadataUnavailable | InvalidMembership> =>
    Effect.gen(function* () {
      const sinceMs = yield* uptimeMs
      while (true) {
        const status = raft.status()
        if (status.role !== "leader") return yield* Effect.fail(noLeaderHere(status))
        const passedMs = (yield* uptimeMs) - sinceMs
        const objection = leavesNoMajority(status, nodeId, passedMs)
        if (objection === undefined) return
        if (passedMs >= answerMsMax) return yield* Effect.fail(objection)
        yield* Effect.sleep(catchUpPollMs)
      }
    })

  return {
    submit: ({ term, commands, waitMsMax }) =>
      Effect.flatMap(uptimeMs, (now) => submitAll(term, now + Math.min(waitMsMost, waitMsMax), commands)),

    readBarrier: raft.readBarrier.pipe(
      Effect.mapError(readUnavailableOf),
      Effect.map(() => ({ version: view.image().version }))
    ),

    follow: (request) =>
      follow(
        {
          replica,
          view,
          standing: () => {
            const status = raft.status()
            const { leaderId, term } = status
            return { appliedIndex: appliedIndexOf(status, machine), stale: isStale(status), leaderId, term }
          }
        },
        request
      ),

    heartbeat: ({ nodeId, storeId, index, clockMs, health }) =>
      Effect.map(uptimeMs, (now) => {
        const status = raft.status()
        const known = view.image().nodesById.get(String(nodeId))
        const registered = known !== undefined && known.storeId === storeId
        // An old node that the migration could not reach still runs. It counts as silent, so it is fenced.
        if (machine.leadsInTerm > 0 && registered && upgradeNeededToJoin(view.image(), known) === undefined) {
          nodeLiveness.heard(nodeId, now)
          if (clockMs !== undefined) nodeLiveness.clockSays(nodeId, clockMs, now)
          if (health !== undefined) detector.reported(nodeId, health, now)
        }
        const hash = replica.recent.hashAt(index)
        return {
          leaderId: status.leaderId,
          ...leaderAddress(status),
          registered,
          fenced: known?.fencedAtMs !== undefined,
          ...(hash === undefined ? {} : { hash: hashToHex(hash) }),
          ...(detector.measurement === undefined ? {} : { measure: detector.measurement }),
          ...(time === undefined ? {} : { time: time.exchange(nodeId, clockMs) })
        }
      }),

    identify: ({ nodeId }) =>
      Effect.map(Effect.option(Effect.timeout(raft.readBarrier, confirmMsMax)), (confirmed) => {
        const status = raft.status()
        const { cluster, nodesById } = view.image()
        const knownStoreId = nodesById.get(String(nodeId))?.storeId
        const keyDemand = keyDemandOf(view.image(), nodeId)
        const rebuildsFrom = knownStoreId === undefined ? undefined : rebuildSourceOf(raft)
        return {
          nodeId: status.nodeId,
          storeId: raft.storeId,
          memberIds: status.membership.members.map((member) => member.nodeId),
          // A snapshot of no more than that entry is nothing of a cluster either.
          holdsLog: status.lastIndex > bootstrapIndex,
          isConfirmed: confirmed._tag === "Some" && status.leaderId !== 0,
          ...settledMembership(status),
          ...(cluster === undefined ? {} : { clusterId: cluster.clusterId }),
          ...(knownStoreId === undefined ? {} : { knownStoreId }),
          ...(keyDemand === undefined ? {} : { keyDemand }),
          ...(rebuildsFrom === undefined ? {} : { rebuildsFrom })
        }
      }),

    rebuildStore: (request) => rebuildStore({ raft, machine, peers }, request),

    report,
    status,

    changeMembership: ({ change, waitMsMax }) =>
      Effect.suspend(() => {
        const status = raft.status()
        if (status.role !== "leader") return Effect.fail(noLeaderHere(status))
        const nodeId = "member" in change ? change.member.nodeId : change.nodeId
        if (isSo(status.membership, change)) return Effect.void
        if (change._tag === "AddLearner" && isListedOnly(status, view.image(), nodeId)) {
          const reason = "its id belongs to a node outside the Raft group, such as an observer: remove that one first"
          return Effect.fail(new InvalidMembership({ nodeId, reason }))
        }
        // Refused where another operator did the same a moment before.
        const changed = Effect.catchIf(
          Effect.mapError(raft.changeMembership(change), membershipErrorOf(nodeId)),
          (error: { readonly _tag: string }) => error._tag === "InvalidMembership" && isSo(raft.status().membership, change),
          () => Effect.void
        )
        if (change._tag === "Remove") return Effect.andThen(aMajorityStays(nodeId), changed)
        if (change._tag !== "Promote") return changed
        const late = new MetadataUnavailable({
          reason: "timeout",
          message: `node ${nodeId} has not caught up in time, it is a learner`
        })
        // Raft also refuses a valid promotion while the learner is silent. That is temporary, so the caller must try again.
        const promoted = Effect.mapError(changed, (error) =>
          error._tag === "InvalidMembership" && "next" in planChange(raft.status().membership, change) ? late : error
        )
        return Effect.andThen(
          Effect.timeoutOrElse(caughtUp(nodeId), { duration: Math.min(waitMsMost, waitMsMax), orElse: () => Effect.fail(late) }),
          promoted
        )
      }),

    transferLeadership: ({ toNodeId }) =>
      Effect.suspend(() => {
        const status = raft.status()
        if (status.leaderId === toNodeId) return Effect.void
        return status.role === "leader"
          ? Effect.mapError(raft.transferLeadership(toNodeId), membershipErrorOf(toNodeId))
          : Effect.fail(noLeaderHere(status))
      }),

    takeSnapshot: raft.takeSnapshot.pipe(
      Effect.mapError(unavailableOf),
      Effect.map(({ index, bytes }) => ({
        nodeId: raft.status().nodeId,
        index,
        imageVersion: view.image().version,
        bytes
      }))
    )
  }
}
