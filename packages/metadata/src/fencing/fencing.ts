/**
 * The leader's side of liveness. It fences a node that is silent or that `FailureDetector` finds blocked, takes it back when it works again, and
 * keeps the probations. A leader that fails itself passes the leadership on.
 */
import type { RaftNodeService } from "@effectmq/raft/RaftNode"
import { sleepUntilTick } from "@effectmq/runtime/clock/Ticks"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { Controller, type ControllerService, type Leadership, stamp } from "../Controller.js"
import { isAbsencePlanned } from "../core/cluster/admission.js"
import { isFinalized, upgradeNeededToJoin } from "../core/cluster/compatibility.js"
import { isOnProbation, probationOf } from "../core/cluster/probation.js"
import type { Replica } from "../core/log/Replica.js"
import { isAlive } from "../core/placement/Groups.js"
import * as Definitions from "../Definitions.js"
import { uptimeMs } from "../time/uptime.js"
import type { FailureDetector } from "../liveness/FailureDetector.js"
import { FencingPatience } from "./FencingPatience.js"
import type { LivenessOptions } from "../liveness/Liveness.js"
import type { NodeLiveness } from "../liveness/NodeLiveness.js"
import { Probations } from "./Probations.js"

export interface FencingParts {
  readonly nodeId: number
  readonly controller: ControllerService
  readonly raft: Pick<RaftNodeService, "status" | "transferLeadership">
  readonly replica: Replica
  readonly nodeLiveness: NodeLiveness
  readonly detector: FailureDetector
  /** Whether the node's port refuses connections; absent where that cannot be told. */
  readonly isRefused?: ((nodeId: number, address: string) => Effect.Effect<boolean>) | undefined
}

interface Fencer extends FencingParts {
  readonly options: LivenessOptions
  readonly patience: FencingPatience
  readonly probations: Probations
  /** This process has seen another node lead. */
  hasFollowed: boolean
}

/** A system refuses a connection to a closed port without delay. */
const refusalMsMax = 100
/** A gap of more heartbeats than this shows that the node is under strain. */
const lateBeats = 3
/** A node whose links lose large packets is heard at least once in so many timeouts, because its blocked links are replaced. */
const longSilenceTimeouts = 15

/** Returns false if the node was stopped on purpose. */
const fence = ({ replica }: Fencer, leader: Leadership, nodeId: number, warning: string) =>
  Effect.gen(function* () {
    const isPlanned = isAbsencePlanned(replica.image, nodeId, yield* Clock.currentTimeMillis)
    yield* isPlanned
      ? Effect.logInfo(`node ${nodeId} has been stopped and is fenced`)
      : Effect.logWarning(`node ${nodeId} ${warning}`)
    yield* leader.submit({ _tag: "FenceNode", ...(yield* stamp), nodeId })
    return !isPlanned
  })

const lookAtLiveNode = (fencer: Fencer, leader: Leadership, { nodeId, rpcAddress }: NodeState, now: number) =>
  Effect.gen(function* () {
    const { detector, isRefused, nodeLiveness, options, patience, probations, replica } = fencer
    const silentMs = nodeLiveness.silentMs(nodeId, now)
    if (nodeLiveness.takeLongestGapMs(nodeId) > options.heartbeatMs * lateBeats) patience.strained(nodeId, now)
    const isGone =
      isRefused !== undefined &&
      rpcAddress !== undefined &&
      silentMs > options.heartbeatMs * 2 &&
      Option.getOrElse(yield* Effect.timeoutOption(isRefused(nodeId, rpcAddress), refusalMsMax), () => false)
    const finding = detector.findingOf(nodeId)
    // When a whole cluster stops, the last nodes cannot record that. A node that then merely starts late has not failed.
    const hasRun = fencer.hasFollowed || nodeLiveness.hasSentHeartbeat(nodeId)
    if (isGone) {
      patience.hasStopped(nodeId)
      const reason = "its process ended repeatedly without an orderly stop"
      const isCrash = (yield* fence(fencer, leader, nodeId, "refuses connections and is fenced")) && hasRun
      // Release 0.10.0 shows the groups of a node on probation as moving, which would hold up an upgrade that kills its nodes.
      if (isCrash && isFinalized(replica.image)) yield* probations.failed(replica.image, nodeId, { cause: "silence", reason })
    } else if (silentMs > patience.silentMsMaxOf(nodeId, silentMs, now)) {
      const reason = `its heartbeats to node ${fencer.nodeId} stopped repeatedly`
      if ((yield* fence(fencer, leader, nodeId, `missed heartbeats for ${silentMs} ms and is fenced`)) && hasRun)
        yield* probations.failed(replica.image, nodeId, { cause: "silence", reason })
    } else if (finding?.needsFence === true) yield* fence(fencer, leader, nodeId, `is fenced, because ${finding.reason}`)
  })

const lookAtFencedNode = (fencer: Fencer, leader: Leadership, node: NodeState, now: number) =>
  Effect.gen(function* () {
    const { detector, nodeLiveness, options, probations, replica } = fencer
    const { nodeId } = node
    if (nodeLiveness.silentMs(nodeId, now) > longSilenceTimeouts * options.silentMsMax)
      yield* probations.staysSilent(replica.image, nodeId)
    if (!nodeLiveness.isThere(nodeId, now, options.heartbeatMs * 2)) return
    // An old node that was cut off during the migration returns without registering again.
    if (upgradeNeededToJoin(replica.image, node) !== undefined) return
    if (detector.mustStayFenced(replica.image, nodeId, probationOf(replica.image, nodeId)?.cause, options.silentMsMax)) return
    yield* Effect.logInfo(`node ${nodeId} is back`)
    yield* leader.submit({ _tag: "UnfenceNode", ...(yield* stamp), nodeId })
  })

/** Returns whether a sound voter has taken the leadership. */
const passLeadershipOn = ({ detector, options, raft, replica: { image } }: Fencer): Effect.Effect<boolean> => {
  const { followers, membership } = raft.status()
  const [successor] = followers
    .filter(({ nodeId, silentMs }) => membership.voters.includes(nodeId) && silentMs < options.heartbeatMs * 2)
    .filter(({ nodeId }) => isAlive(image, nodeId) && !isOnProbation(image, nodeId) && detector.findingOf(nodeId) === undefined)
    .sort((left, right) => right.matchIndex - left.matchIndex)
  if (successor === undefined) return Effect.succeed(false)
  const line = Effect.logWarning(`this node is failing, and passes the leadership to node ${successor.nodeId}`)
  return Effect.andThen(line, Effect.isSuccess(raft.transferLeadership(successor.nodeId)))
}

const look = (fencer: Fencer) =>
  Effect.gen(function* () {
    const { controller, detector, nodeId, nodeLiveness, options, patience, probations, replica } = fencer
    const now = yield* uptimeMs
    patience.observe(replica.image, now)
    const leader = controller.leadership()
    if (leader === undefined) {
      fencer.hasFollowed ||= ![0, nodeId].includes(fencer.raft.status().leaderId)
      detector.reset()
      return yield* probations.follow(replica.image, now)
    }
    nodeLiveness.begin(leader.term, now)
    nodeLiveness.looks(now, options.heartbeatMs * 2)
    nodeLiveness.heard(nodeId, now)
    nodeLiveness.clockSays(nodeId, yield* Clock.currentTimeMillis, now)
    detector.look(replica.image, now, (other, stalledMs) => patience.silentMsMaxOf(other, stalledMs, now))
    const isFailing = detector.findingOf(nodeId)?.needsFence === true || isOnProbation(replica.image, nodeId)
    if (isFailing && (yield* passLeadershipOn(fencer))) return
    for (const node of replica.image.nodesById.values()) {
      const finding = detector.findingOf(node.nodeId)
      // The record precedes a fence, because it says when that fence may end.
      if (finding !== undefined) yield* probations.failed(replica.image, node.nodeId, finding)
      nodeLiveness.stands(node.nodeId, node.fencedAtMs !== undefined, now)
      yield* (node.fencedAtMs === undefined ? lookAtLiveNode : lookAtFencedNode)(fencer, leader, node, now)
    }
    const isFit = (other: number) =>
      isAlive(replica.image, other) && nodeLiveness.isThere(other, now, options.silentMsMax / 2) && !detector.isUnfit(other)
    yield* probations.review(replica.image, now, isFit)
  })

/** A change that cannot be committed now is tried again at the next look. */
export const fencing = (parts: FencingParts, options: LivenessOptions): Effect.Effect<never> =>
  Effect.suspend(() => {
    const probations = new Probations((step) =>
      Effect.provideService(Definitions.change(defaultTenant, [step]), Controller, parts.controller)
    )
    const patience = new FencingPatience(options.silentMsMax)
    const looked = look({ ...parts, options, patience, probations, hasFollowed: false })
    return Effect.forever(
      Effect.andThen(
        sleepUntilTick(options.heartbeatMs),
        Effect.catch(looked, (error) => Effect.logDebug(`fencing waits: ${error.message}`))
      ),
      { disableYield: true }
    )
  })
