/**
 * Signs of life. Every node tells the leader that it is there, and learns from the answer whether its metadata are the leader's.
 * A heartbeat also carries what the node has measured of itself. `fencing` is the leader's side.
 *
 * Invariant: hashes are compared only at an index that both have applied: a difference there is never a matter of being late.
 */
import { sleepUntilTick } from "@effectmq/runtime/clock/Ticks"
import type { Heartbeat } from "@effectmq/schemas/rpc/MetadataRpcs"
import type * as Rpc from "effect/rpc/Rpc"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import type { ClusterPeersService } from "../ClusterPeers.js"
import { hashToHex } from "../core/log/EntryChain.js"
import type { Replica } from "../core/log/Replica.js"
import type { FailureDetector } from "./FailureDetector.js"
import type { HeartbeatLease } from "./HeartbeatLease.js"
import type { Leaders } from "../membership/Leaders.js"
import type { NodeHealth } from "./NodeHealth.js"
import type { TimeKeeper } from "../time/TimeKeeper.js"
import { uptimeMsNow } from "../time/uptime.js"

export interface LivenessOptions {
  readonly heartbeatMs: number
  /** A node that was not heard of for so long is fenced; `FencingPatience` says when the leader waits longer. */
  readonly silentMsMax: number
}

export const defaultOptions: LivenessOptions = { heartbeatMs: 250, silentMsMax: 2_000 }

/** A leader that is busy is not taken for gone at once. */
const answerMsMin = 1_000

export interface HeartbeatParts {
  readonly nodeId: number
  readonly storeId: string | undefined
  readonly replica: Replica
  readonly leaders: Leaders
  readonly peers: ClusterPeersService
  readonly time?: Pick<TimeKeeper, "answered">
  readonly lease?: HeartbeatLease
  readonly health: NodeHealth
  /** Takes this node's own reports while it leads. Absent on an observer. */
  readonly detector?: FailureDetector
  /** This node has applied something else than the leader. */
  readonly diverged: (problem: string) => void
}

/** One sign of life to whoever leads, unless that is this node. */
const beat = (parts: HeartbeatParts, options: LivenessOptions, told: { removed: boolean }): Effect.Effect<void> =>
  Effect.flatMap(Clock.currentTimeMillis, (clockMs) => {
    const { nodeId, storeId, replica, leaders, peers } = parts
    const health = parts.health.report()
    const leader = leaders.now()
    if (leader === undefined) return Effect.void
    const askedAtMs = uptimeMsNow()
    if (leader.member.nodeId === nodeId) {
      parts.lease?.renew(askedAtMs)
      parts.detector?.reported(nodeId, health, askedAtMs)
      parts.health.measure(parts.detector?.measurement)
      return Effect.void
    }
    const { index, hash } = replica.point
    const request = { nodeId, index, clockMs, health, ...(storeId === undefined ? {} : { storeId }) }
    return peers
      .at(leader.member)
      .heartbeat(request)
      .pipe(
        Effect.timeoutOption(Math.max(options.heartbeatMs, answerMsMin)),
        Effect.matchEffect({
          onFailure: () => Effect.sync(() => leaders.silent(leader)),
          onSuccess: (found) => {
            if (found._tag === "None") return Effect.sync(() => leaders.silent(leader))
            const { fenced, leaderId, measure, time } = found.value
            parts.health.measure(measure)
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
