/**
 * The alarms of a node's part in the cluster. An election takes about a second, so that no leader is a matter for an operator
 * only where the next look finds none either. A node that was stopped or removed on purpose raises no alarm for a few minutes,
 * unless clients wait for its data.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { isAbsencePlanned, plannedAbsenceMsMax } from "@effectmq/metadata/core/cluster/admission"
import { probationOf } from "@effectmq/metadata/core/cluster/probation"
import { groupsOf, isAlive, storageNodesOf } from "@effectmq/metadata/core/placement/Groups"
import { type AlarmRule, Alarms } from "@effectmq/metrics/Alarms"
import { holdingsOf, holdingsText } from "@effectmq/metadata/core/placement/Holdings"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { NodeState } from "@effectmq/admin/NodeState"
import type { NodeDetour } from "@effectmq/network/nodes/NodeTransport"
import { clusterProblemOf } from "../cluster/ClusterReadiness.js"

export type MetadataStanding = Pick<MetadataService, "fault" | "isStale" | "image" | "isRemoved">

/** Named in the message; the rest is counted. */
const nodesNamedMax = 10

export const clusterAlarmRules = (
  metadata: MetadataStanding,
  detours: () => ReadonlyArray<NodeDetour> = () => []
): ReadonlyArray<AlarmRule> => {
  let wasStale = false
  let shortBefore = new Set<number>()
  let removedAtMs: number | undefined
  const isExpectedBack = (nodeId: number) => isAbsencePlanned(metadata.image(), nodeId, Date.now())
  return [
    {
      name: "metadata-fault",
      check: () => {
        removedAtMs = metadata.isRemoved() ? (removedAtMs ?? performance.now()) : undefined
        if (removedAtMs !== undefined && performance.now() - removedAtMs < plannedAbsenceMsMax) return undefined
        const fault = metadata.fault()
        return fault === undefined ? undefined : `this node ${fault}`
      }
    },
    {
      name: "metadata-no-leader",
      check: () => {
        const isStale = metadata.fault() === undefined && metadata.isStale()
        const isHolding = isStale && wasStale
        wasStale = isStale
        return isHolding ? "no known leader: changes fail, and reads may be stale" : undefined
      }
    },
    {
      name: "nodes-silent",
      check: () => {
        const image = metadata.image()
        const silent = [...image.nodesById.values()].filter(
          ({ fencedAtMs, nodeId }) =>
            fencedAtMs !== undefined && !isExpectedBack(nodeId) && (probationOf(image, nodeId)?.cause ?? "silence") === "silence"
        )
        if (silent.length === 0) return undefined
        const names = silent.slice(0, nodesNamedMax).map(({ nodeId, name }) => `${nodeId} (${name})`)
        const more = silent.length > names.length ? ` and ${silent.length - names.length} more` : ""
        return `missed heartbeats: node ${names.join(", ")}${more}`
      }
    },
    {
      name: "nodes-failing",
      check: () => {
        const image = metadata.image()
        const failing = [...image.nodesById.values()].flatMap(({ name, nodeId }) => {
          const failure = probationOf(image, nodeId)
          return failure === undefined || isExpectedBack(nodeId)
            ? []
            : [`node ${nodeId} (${name}) is on probation, because ${failure.reason}`]
        })
        return failing.length === 0 ? undefined : failing.slice(0, nodesNamedMax).join("; ")
      }
    },
    {
      name: "links-cut",
      check: () => {
        const all = detours()
        const named = all.slice(0, nodesNamedMax).map(({ nodeId, viaNodeId }) => `node ${nodeId} through node ${viaNodeId}`)
        return all.length === 0 ? undefined : `this node cannot reach every node directly; it reaches ${named.join(", ")}`
      }
    },
    {
      name: "replicas-missing",
      check: (isRaised) => {
        const image = metadata.image()
        // The processes of one node have no other disk to copy to.
        if (image.locationsByNode.size === 0 || storageNodesOf(image).length < 2) return undefined
        // The metadata of a removed node no longer change.
        if (metadata.isRemoved()) return undefined
        const short = groupsOf(image).flatMap(({ copies, groupId, inSync, isDedicated, replicas }) => {
          if (copies === 1 && !isDedicated) return [{ groupId, text: "one copy" }]
          const present = inSync.filter((nodeId) => isAlive(image, nodeId))
          const excused = replicas.filter((nodeId) => !present.includes(nodeId) && isExpectedBack(nodeId))
          return present.length + excused.length < copies ? [{ groupId, text: `${present.length} of ${copies} in sync` }] : []
        })
        // A group that is new or has just moved needs a moment.
        const isHolding = short.some(({ groupId }) => isRaised || shortBefore.has(groupId))
        shortBefore = new Set(short.map(({ groupId }) => groupId))
        const named = short.slice(0, nodesNamedMax).map(({ groupId, text }) => `${groupId} (${text})`)
        return isHolding ? `${short.length} shard groups lack replicas: ${named.join(", ")}` : undefined
      }
    },
    {
      name: "data-unreachable",
      check: () => {
        const image = metadata.image()
        const lost = [...image.nodesById.values()].filter(({ fencedAtMs }) => fencedAtMs !== undefined)
        const held = lost.slice(0, nodesNamedMax).flatMap(({ nodeId }) => {
          const text = holdingsText(holdingsOf(image, nodeId))
          return text === "" ? [] : [`on node ${nodeId}: ${text}`]
        })
        return held.length === 0 ? undefined : `clients are waiting for data on lost nodes; ${held.join("; ")}`
      }
    }
  ]
}

export const layer: Layer.Layer<never, never, Alarms | Metadata> = Layer.effectDiscard(
  Effect.gen(function* () {
    const alarms = yield* Alarms
    const metadata = yield* Metadata
    const { transport } = yield* ClusterContext
    yield* Effect.forEach(
      clusterAlarmRules(metadata, () => transport?.detours?.() ?? []),
      (rule) => alarms.watch(rule),
      { discard: true }
    )
    if (transport === undefined) return
    const state = Option.getOrUndefined(yield* Effect.serviceOption(NodeState))
    if (state === undefined) return
    const problem = () => (state.phase === "serving" ? clusterProblemOf(metadata, transport.nodeId) : undefined)
    state.degraded = problem
    state.faults.push(problem)
  })
)
