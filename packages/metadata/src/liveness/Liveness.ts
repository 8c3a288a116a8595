/**
 * Signs of life. Every node tells the leader that it is there, and learns from the answer whether its metadata are the leader's.
 * The leader fences nodes that are silent, and takes that back when it hears of them.
 *
 * Invariant: hashes are compared only at an index that both have applied: a difference there is never a matter of being late.
 */
import { sleepUntilTick } from "@effectmq/runtime/clock/Ticks"
import type { Leadership } from "../Controller.js"
import type { Heartbeat } from "@effectmq/schemas/rpc/MetadataRpcs"
import type * as Rpc from "effect/rpc/Rpc"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { ClusterPeersService } from "../ClusterPeers.js"
import { stamp } from "../Controller.js"
import { isAbsencePlanned } from "../core/cluster/admission.js"
import { hashToHex } from "../core/log/EntryChain.js"
import type { Replica } from "../core/log/Replica.js"
import { upgradeNeededToJoin } from "../core/cluster/compatibility.js"
import { FencingPatience } from "./FencingPatience.js"
import type { HeartbeatLease } from "./HeartbeatLease.js"
import type { Leaders } from "../membership/Leaders.js"
import type { NodeLiveness } from "./NodeLiveness.js"
import type { TimeKeeper } from "../time/TimeKeeper.js"
import { uptimeMs, uptimeMsNow } from "../time/uptime.js"

export interface LivenessOptions {
  readonly heartbeatMs: number
  /** A node that was not heard of for so long is fenced; `FencingPatience` says when the leader waits longer. */
  readonly silentMsMax: number
}

export const defaultOptions: LivenessOptions = { heartbeatMs: 250, silentMsMax: 2_000 }

/** A leader that is busy is not taken for gone at once. */
const answerMsMin = 1_000
/** A system says without delay that nobody hears at a port. */
const refusalMsMax = 100
/** A gap of more heartbeats than this shows that the node is under strain. */
const lateBeats = 3

export interface HeartbeatParts {
  readonly nodeId: number
  readonly storeId: string | undefined
  readonly replica: Replica
  readonly leaders: Leaders
  readonly peers: ClusterPeersService
  readonly time?: Pick<TimeKeeper, "answered">
  readonly lease?: HeartbeatLease
  /** This node has applied something else than the leader. */
  readonly diverged: (problem: string) => void
}

/** One sign of life to whoever leads, unless that is this node. */
const beat = (parts: HeartbeatParts, options: LivenessOptions, told: { removed: boolean }): Effect.Effect<void> =>
  Effect.flatMap(Clock.currentTimeMillis, (clockMs) => {
    const { nodeId, storeId, replica, leaders, peers } = parts
    const leader = leaders.now()
    if (leader === undefined) return Effect.void
    const askedAtMs = uptimeMsNow()
    if (leader.member.nodeId === nodeId) return Effect.sync(() => parts.lease?.renew(askedAtMs))
    const { index, hash } = replica.point
    const request = { nodeId, index, clockMs, ...(storeId === undefined ? {} : { storeId }) }
    return peers
      .at(leader.member)
      .heartbeat(request)
      .pipe(
        Effect.timeoutOption(Math.max(options.heartbeatMs, answerMsMin)),
        Effect.matchEffect({
          onFailure: () => Effect.sync(() => leaders.silent(leader)),
          onSuccess: (found) => {
            if (found._tag === "None") return Effect.sync(() => leaders.silent(leader))
            const { fenced, leaderId, time } = found.value
            if (leaderId === leader.member.nodeId) parts.time?.answered(time ?? null, askedAtMs)
            if (leaderId === leader.member.nodeId && !fenced) parts.lease?.renew(askedAtMs)
            else if (fenced || leaderId === 0) parts.lease?.end()
            return answered(parts, leader.member.nodeId, { index, hash: hashToHex(hash) }, found.value, told)
          }
        })
      )
  })

const answered = (
  parts: HeartbeatParts,
  askedNodeId: number,
  own: { readonly index: number; readonly hash: string },
  answer: Rpc.Success<typeof Heartbeat>,
  told: { removed: boolean }
): Effect.Effect<void> =>
  Effect.suspend(() => {
    if (answer.leaderId !== askedNodeId) return Effect.void
    if (answer.hash !== undefined && answer.hash !== own.hash) {
      parts.diverged(
        `what it applied up to entry ${own.index} is not what the leader, node ${askedNodeId}, applied (${own.hash} and ` +
          `${answer.hash}). If the cluster was just restored, its nodes got different metadata: do not remove this node, but repeat ` +
          "the restore with the same metadata.snapshot on every node. Otherwise, remove this node and add it again with an empty data directory"
      )
      return Effect.void
    }
    const removed = !answer.registered
    if (removed === told.removed) return Effect.void
    told.removed = removed
    // A planned removal drains the node first, and then deletes its location.
    const log =
      parts.replica.image.locationsByNode.get(String(parts.nodeId))?.isDraining === false ? Effect.logWarning : Effect.logInfo
    return removed ? log("the cluster does not know this node (yet, or any more)") : Effect.void
  })

export const heartbeats = (parts: HeartbeatParts, options: LivenessOptions): Effect.Effect<never> =>
  Effect.suspend(() => {
    // Before it is registered that is no news.
    const told = { removed: true }
    return Effect.forever(Effect.andThen(sleepUntilTick(options.heartbeatMs), beat(parts, options, told)), { disableYield: true })
  })

export interface FencingParts {
  readonly nodeId: number
  readonly leadership: () => Leadership | undefined
  readonly replica: Replica
  readonly nodeLiveness: NodeLiveness

  /** Whether nobody hears at the node's port; absent where that cannot be told. */
  readonly isRefused?: ((nodeId: number, address: string) => Effect.Effect<boolean>) | undefined
}

const logFencing = ({ image }: Replica, nodeId: number, warning: string): Effect.Effect<void> =>
  Effect.flatMap(Clock.currentTimeMillis, (nowMs) =>
    isAbsencePlanned(image, nodeId, nowMs)
      ? Effect.logInfo(`node ${nodeId} has been stopped and is fenced`)
      : Effect.logWarning(`node ${nodeId} ${warning}`)
  )

const look = (
  { nodeId, leadership, replica, nodeLiveness, isRefused }: FencingParts,
  options: LivenessOptions,
  patience: FencingPatience
) =>
  Effect.gen(function* () {
    const now = yield* uptimeMs
    patience.observe(replica.image, now)
    const leader = leadership()
    if (leader === undefined) return
    nodeLiveness.begin(leader.term, now)
    nodeLiveness.looks(now, options.heartbeatMs * 2)
    nodeLiveness.heard(nodeId, now)
    nodeLiveness.clockSays(nodeId, yield* Clock.currentTimeMillis, now)
    for (const node of replica.image.nodesById.values()) {
      nodeLiveness.stands(node.nodeId, node.fencedAtMs !== undefined, now)
      const silentMs = nodeLiveness.silentMs(node.nodeId, now)
      const isFenced = node.fencedAtMs !== undefined
      if (!isFenced && nodeLiveness.takeLongestGapMs(node.nodeId) > options.heartbeatMs * lateBeats)
        patience.strained(node.nodeId, now)
      const isGone =
        isRefused !== undefined && !isFenced && node.rpcAddress !== undefined && silentMs > options.heartbeatMs * 2
          ? yield* Effect.map(
              Effect.timeoutOption(isRefused(node.nodeId, node.rpcAddress), refusalMsMax),
              Option.getOrElse(() => false)
            )
          : false
      if (isGone) {
        yield* logFencing(replica, node.nodeId, "refuses connections and is fenced")
        patience.hasStopped(node.nodeId)
        yield* leader.submit({ _tag: "FenceNode", ...(yield* stamp), nodeId: node.nodeId })
      } else if (!isFenced && silentMs > patience.silentMsMaxOf(node.nodeId, silentMs, now)) {
        yield* logFencing(replica, node.nodeId, `missed heartbeats for ${silentMs} ms and is fenced`)
        yield* leader.submit({ _tag: "FenceNode", ...(yield* stamp), nodeId: node.nodeId })
      } else if (isFenced && nodeLiveness.isThere(node.nodeId, now, options.heartbeatMs * 2)) {
        // An old node that was cut off during the migration returns without registering again.
        if (upgradeNeededToJoin(replica.image, node) !== undefined) continue
        yield* Effect.logInfo(`node ${node.nodeId} is back`)
        yield* leader.submit({ _tag: "UnfenceNode", ...(yield* stamp), nodeId: node.nodeId })
      }
    }
  })

/** What cannot be told to the cluster now is told with the next look. */
export const fencing = (parts: FencingParts, options: LivenessOptions): Effect.Effect<never> =>
  Effect.suspend(() => {
    const looked = look(parts, options, new FencingPatience(options.silentMsMax))
    return Effect.forever(
      Effect.andThen(
        sleepUntilTick(options.heartbeatMs),
        Effect.catch(looked, (error) => Effect.logDebug(`fencing waits: ${error.message}`))
      ),
      { disableYield: true }
    )
  })
