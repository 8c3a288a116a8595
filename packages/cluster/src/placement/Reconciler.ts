/**
 * Runs on every node and acts on the metadata leader: applies `reconcile`, and gives partitions without a group to one. Its commands end with its term.
 */
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { msUntilTick } from "@effectmq/runtime/clock/Ticks"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { Controller, type Leadership, stamp } from "@effectmq/metadata/Controller"
import { type GroupTables, groupsOf, isImplicit, isOffline } from "@effectmq/metadata/core/placement/Groups"
import { identityOf, type Image } from "@effectmq/metadata/core/image/Image"
import { isOnLostNode, isStream, isUndecided } from "@effectmq/metadata/core/placement/Placement"
import {
  hasUndecidedTopic,
  internalTopics,
  takeoverSummaries,
  topicCountsByEngine
} from "@effectmq/metadata/core/image/topicSummaries"
import { upgradeNeededToJoin } from "@effectmq/metadata/core/cluster/compatibility"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { reconcile } from "./core/reconcile.js"
import type { SharedEngine } from "../sharedStores/SharedEngine.js"
import { onPlacementChange, Wakeup } from "../Wakeup.js"

const lookMs = 250
/** How long nodes have to claim what they stored before they shared partitions. Those that register a group say when they are done. */
export const claimMsMax = 30_000

/** Makes a task that keeps the summaries of the topics current. Otherwise a takeover would read all topics several times in one turn. */
const makeSummarizer = () => {
  let summarized: Image["topicsByName"] | undefined
  const summarize = Effect.fnUntraced(function* (image: Image) {
    summarized = image.topicsByName
    const pause = makePause("cluster.reconciler")
    for (const summaryOf of takeoverSummaries) {
      summaryOf(image)
      yield* pause
    }
  })
  return (image: Image): Effect.Effect<void> => (image.topicsByName === summarized ? Effect.void : summarize(image))
}

/** Runs the step whenever this node leads, and `prepare` whenever it does not. */
const asLeader = (
  step: (leader: Leadership, image: Image) => Effect.Effect<void, { readonly message: string }>,
  prepare = (_: Image): Effect.Effect<void> => Effect.void
) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const controller = yield* Controller
    const wakeup = new Wakeup()
    yield* onPlacementChange(metadata, wakeup.wake)
    yield* Effect.suspend(() => {
      const leader = controller.leadership()
      return leader === undefined ? prepare(metadata.image()) : step(leader, metadata.image())
    }).pipe(
      Effect.catch(({ message }) => Effect.logDebug(`placement waits: ${message}`)),
      Effect.flatMap(() => wakeup.sleep(msUntilTick(lookMs))),
      Effect.forever,
      Effect.interruptible,
      Effect.forkScoped
    )
  })

export const reconcileGroups = (rebuildAfterMs: number) => {
  /** By node and fencing, on this node's clock. */
  let fencedSince = new Map<string, number>()
  /** An image that needs no change. Without a fenced node, time cannot alter that. */
  let settled: Image | undefined
  return asLeader((leader, image) =>
    Effect.gen(function* () {
      if (image === settled) return
      const nowMs = performance.now()
      const fenced = [...image.nodesById.values()].flatMap(({ fencedAtMs, nodeId }) => {
        const key = `${nodeId}/${fencedAtMs}`
        return fencedAtMs === undefined ? [] : [{ key, nodeId, sinceMs: fencedSince.get(key) ?? nowMs }]
      })
      fencedSince = new Map(fenced.map(({ key, sinceMs }) => [key, sinceMs]))
      const groups = reconcile(
        image,
        new Set(fenced.flatMap(({ nodeId, sinceMs }) => (nowMs - sinceMs > rebuildAfterMs ? [nodeId] : [])))
      )
      settled = groups.length === 0 && fenced.length === 0 ? image : undefined
      if (groups.length > 0) yield* leader.submit({ _tag: "ChangeGroups", ...(yield* stamp), groups, locations: [] })
    })
  )
}

/** The nodes that have not started since the migration of their cluster. Only they know which partitions they have stored. */
const awaitedNodesOf = (image: Image): ReadonlyArray<number> =>
  [...image.nodesById.values()]
    .filter(
      (node) =>
        node.isStoreless !== true && upgradeNeededToJoin(image, node) !== undefined && !image.groupsById.has(String(node.nodeId))
    )
    .map(({ nodeId }) => nodeId)

/** A loop of its own, since it may wait for an object store and failover must not. */
export const placePartitions = (shared: ReadonlyArray<SharedEngine>, claimMsOf = (_: Image): number => claimMsMax) => {
  let settled: Image | undefined
  /** The topics whose partitions all have a group, as long as the groups and nodes are these. */
  let placed: (GroupTables & { readonly topics: WeakSet<Topic> }) | undefined
  let nodes = { names: "", sinceMs: 0 }
  let toldNodes = ""
  const isClaimTimeOver = (image: Image): boolean => performance.now() - nodes.sinceMs > claimMsOf(image)
  const haveAllClaimed = ({ memberIds, term }: Leadership, image: Image): boolean => {
    const names = String([term, ...Array.from(image.nodesById.values(), ({ nodeId, version }) => `${nodeId}@${version}`)])
    if (names !== nodes.names) nodes = { names, sinceMs: performance.now() }
    if (isClaimTimeOver(image)) return awaitedNodesOf(image).length === 0
    const isRegistered = (nodeId: number) => image.nodesById.has(String(nodeId))
    return memberIds.every(isRegistered) && !groupsOf(image).some(isImplicit) && reconcile(image).length === 0
  }
  const summarize = makeSummarizer()
  const placeAll = (leader: Leadership, image: Image) =>
    Effect.gen(function* () {
      if ((["topicsByName", "groupsById", "nodesById"] as const).every((table) => image[table] === settled?.[table])) return
      yield* summarize(image)
      const mayPlace = haveAllClaimed(leader, image)
      const isAnyOffline = groupsOf(image).some((group) => isOffline(image, group))
      let isWaiting = false
      const { groupsById, nodesById } = image
      if (placed?.groupsById !== groupsById || placed.nodesById !== nodesById)
        placed = { groupsById, nodesById, topics: new WeakSet() }
      const { topics } = placed
      const due: Array<Topic> = []
      const engines = topicCountsByEngine(image)
      const isAnyDue = hasUndecidedTopic(image) || (isAnyOffline && shared.some(({ service }) => engines.has(service.name)))
      yield* visitInSteps("cluster.reconciler", isAnyDue ? image.topicsByName.values() : internalTopics(image), (topic) => {
        if (!topics.has(topic) && !isUndecided(image, topic)) topics.add(topic)
        if (!topics.has(topic) || (isAnyOffline && shared.some(({ service }) => service.name === topic.engine))) due.push(topic)
      })
      for (const topic of due) {
        const place = { _tag: "PlaceTopic", ...identityOf(topic) } as const
        if (isUndecided(image, topic)) {
          if (mayPlace) yield* leader.submit({ ...place, ...(yield* stamp) })
          else isWaiting = true
        }
        // Partitions in a shared store do not wait for a group that is offline.
        const engine = isAnyOffline ? shared.find(({ service }) => service.name === topic.engine) : undefined
        if (engine === undefined || isStream(image, topic)) continue
        const lost = (topic.owners ?? []).flatMap((_, index) => (isOnLostNode(image, topic, index) ? [index] : []))
        const partitions = yield* engine.whole(topic, lost)
        if (partitions.length > 0) yield* leader.submit({ ...place, ...(yield* stamp), partitions, sharedEngine: topic.engine })
      }
      if (!isWaiting) settled = image
      const awaited = isWaiting && isClaimTimeOver(image) ? awaitedNodesOf(image).join(", ") : ""
      if (awaited !== "" && awaited !== toldNodes)
        yield* Effect.logWarning(
          `some partitions wait for node ${awaited}, which may have their records: upgrade and start it, or remove it`
        )
      toldNodes = awaited
    })
  return asLeader(placeAll, summarize)
}
