/**
 * The coordinator's side of share partitions. Their state is kept as the group's offsets, so it fails over, is limited, shows as lag and is
 * deleted as those do.
 *
 * Invariant: only the holder of a partition's token writes. A load or a reset takes the token away at once, before its own write is durable.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { LoadedShare, LoadShareCall, StoredShare, StoreShareCall } from "@effectmq/schemas/rpc/ShareRpcs"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { commitTimeMs, type OffsetPlace } from "./core/GroupOffsets.js"
import type { Group, OffsetCommit } from "./Group.js"
import type { TenantTopics } from "../topics/TenantTopics.js"
import type { Coordinators } from "./Coordinators.js"
import { decodeShare, encodeShare, firstPartitionsOf, tokenOf, withFirstPartitions } from "./core/shareText.js"

export interface ShareHome {
  readonly groups: Coordinators
  readonly topics: TenantTopics
}

type Place = Omit<StoreShareCall, "state">

/** Tokens that have changed since the group was opened. They go before the stored ones. */
const tokensByGroup = new WeakMap<object, Map<string, string>>()

/** The newest call for each partition since the group was opened. */
const newestCallsByGroup = new WeakMap<object, Map<string, { readonly token: string; readonly sequence: number }>>()

/** Shorter than the 30 seconds that clients wait for an answer. */
export const callTimeoutMs = 20_000

/** Answers "unavailable" if `work` has not answered in time. `Effect.timeout` would fork two fibers, which costs more than the call. */
const inTime = <A>(work: (answer: (result: A) => void) => void): Effect.Effect<A | "unavailable"> =>
  awaitCallback((resume) => {
    const stop = systemTime.after(callTimeoutMs, () => resume(Effect.succeed("unavailable")))
    work((result) => {
      stop()
      resume(Effect.succeed(result))
    })
    return Effect.sync(stop)
  })

const keyOf = ({ partition, topic }: OffsetPlace) => `${topic}/${partition}`

const setToken = (group: Group, place: OffsetPlace, token: string): void => {
  const owner = group.modern ?? group
  tokensByGroup.set(owner, (tokensByGroup.get(owner) ?? new LargeMap<string, string>()).set(keyOf(place), token))
}

/** Records the call. Returns false if a later call of the same holder has overtaken it. */
const noteCall = (group: Group, place: Place): boolean => {
  const { sequence = 0, token } = place
  const owner = group.modern ?? group
  const calls = newestCallsByGroup.get(owner) ?? new LargeMap()
  const newest = calls.get(keyOf(place))
  if (newest?.token === token && newest.sequence > sequence) return false
  newestCallsByGroup.set(owner, calls.set(keyOf(place), { token, sequence }))
  return true
}

/** Called before an operator's offsets are stored or removed: the leaders must load the state again. */
export const fenceShares = (group: Group, places: ReadonlyArray<OffsetPlace>): void => {
  for (const place of places) setToken(group, place, "")
}

/** The offset and the metadata to store when an operator resets a partition. */
export const resetShare = (group: Group, topic: Topic, offset: number) =>
  withFirstPartitions({ offset, metadata: "" }, firstPartitionsOf(group.offsets.topics().get(topic.name)) ?? topic.partitions)

const find = ({ groups, topics }: ShareHome, place: Place) => {
  const topic = topics.latest({ name: place.topic, topicId: place.topicId })
  if (!groups.has(place.groupId) || topic === undefined) return "unavailable"
  const group = groups.group(place.groupId)
  if (group?.modern?.type !== "share") return "noGroup"
  const stored = group.offsets.get(place.topic, place.partition)
  const token = tokensByGroup.get(group.modern)?.get(keyOf(place)) ?? (stored && tokenOf(stored))
  // The leader's metadata may be newer than the coordinator's.
  const firstPartitions =
    firstPartitionsOf(group.offsets.topics().get(place.topic)) ?? Math.max(topic.partitions, place.partition + 1)
  const commitOf = (text: ReturnType<typeof encodeShare>): OffsetCommit => ({
    topic: place.topic,
    partition: place.partition,
    committed: {
      ...withFirstPartitions(text, firstPartitions),
      leaderEpoch: place.leaderEpoch,
      committedMs: commitTimeMs(topic, agreedNowMs())
    }
  })
  const isAdded = place.partition >= firstPartitions
  return { group, stored, token, isAdded, isCurrent: stored !== undefined && token === place.token, commitOf }
}

export const loadShare = (home: ShareHome, call: LoadShareCall): Effect.Effect<LoadedShare> =>
  inTime<LoadedShare>((answer) => {
    const { groups } = home
    const before = find(home, call)
    if (typeof before === "string") return answer(before)
    if ((before.stored?.leaderEpoch ?? -1) > call.leaderEpoch || !noteCall(before.group, call)) return answer("fenced")
    const { isCurrent } = before
    // What the former holder has been confirmed, or is about to be, must be in the state.
    setToken(before.group, call, call.token)
    groups.whenWritten(call.groupId, () => {
      const found = find(home, call)
      if (typeof found === "string") return answer(found)
      const { commitOf, group, isAdded, stored, token } = found
      if (token !== call.token) return answer("fenced")
      // `share.auto.offset.reset` is for a new subscription. All records of an added partition are newer than that.
      const state = stored === undefined ? { end: isAdded ? 0 : call.firstOffset, runs: [] } : decodeShare(stored)
      if (isCurrent) return answer({ isCurrent, state })
      const commits = [commitOf(encodeShare(call.token, state))]
      if (stored === undefined && !groups.hasRoomFor(group, commits)) {
        tokensByGroup.get(group.modern ?? group)?.delete(keyOf(call))
        newestCallsByGroup.get(group.modern ?? group)?.delete(keyOf(call))
        return answer("noRoom")
      }
      groups.storeOffsets(call.groupId, commits, (error) => answer(error === undefined ? { isCurrent, state } : "unavailable"))
    })
  })

export const storeShare = (home: ShareHome, call: StoreShareCall): Effect.Effect<StoredShare> =>
  inTime<StoredShare>((answer) => {
    const found = find(home, call)
    if (typeof found === "string") return answer(found)
    if (!found.isCurrent || !noteCall(found.group, call)) return answer("fenced")
    const whole = [found.commitOf(encodeShare(call.token, call.state))]
    const commits = home.groups.hasRoomFor(found.group, whole) ? whole : [found.commitOf(encodeShare(call.token, call.state, 0))]
    home.groups.storeOffsets(call.groupId, commits, (error) => answer(error === undefined ? "stored" : "unavailable"))
  })
