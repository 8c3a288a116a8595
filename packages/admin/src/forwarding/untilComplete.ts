/**
 * A list of state that shard groups hold, such as sessions or backlogs, lacks a part while a group is between two nodes. Such a list is
 * gathered again until every group has answered. If that takes too long, or if a group is offline, the answer says that it is incomplete.
 */
import { stateOf } from "@effectmq/cluster/placement/GroupControl"
import { groupsOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"

const waitMsMax = 5000
const retryMs = 200

/** The reason that a node gives with its part while it does not serve all its shard groups. */
export const loadingReason = "a node is still loading a shard group"

/** This state can last too long to be waited for. */
export const restoringReason = "MQTT sessions are still being restored, so their subscriptions and backlogs may be missing"

export interface Gathered<A> {
  readonly value: A
  /** Why a part may be missing. */
  readonly gap: string | undefined
}

const placementOf = (image: Image): string =>
  groupsOf(image)
    .map(({ epoch, groupId, isOpen }) => `${groupId}/${epoch}/${isOpen}`)
    .join()

const groupIn = (image: Image, state: "offline" | "recovering"): string | undefined => {
  const group = groupsOf(image).find((one) => stateOf(image, one) === state)
  return group && `shard group ${group.groupId} is ${state}`
}

/** `gather` returns `isFinal` for an answer that no repetition can improve, such as a refusal. */
export const untilComplete = <A>(
  metadata: Pick<MetadataService, "image" | "sync">,
  gather: Effect.Effect<Gathered<A> & { readonly isFinal: boolean }>
): Effect.Effect<Gathered<A>> =>
  Effect.gen(function* () {
    const untilMs = (yield* Clock.currentTimeMillis) + waitMsMax
    const isLate = Effect.map(Clock.currentTimeMillis, (nowMs) => nowMs >= untilMs)
    for (;;) {
      const before = placementOf(metadata.image())
      const { gap: reported, isFinal, value } = yield* gather
      if (isFinal) return { value, gap: reported }
      // Another node may have answered from later metadata than this node has.
      const image = yield* Effect.orElseSucceed(metadata.sync, () => metadata.image())
      const gap =
        groupIn(image, "recovering") ?? reported ?? (placementOf(image) === before ? undefined : "a shard group is moving")
      const offline = groupIn(image, "offline")
      if (gap === undefined || gap === restoringReason || offline !== undefined || (yield* isLate))
        return { value, gap: offline ?? gap }
      // Gathering can scan all sessions of all nodes, so it is not repeated while it cannot succeed.
      do yield* Effect.sleep(retryMs)
      while (groupIn(metadata.image(), "recovering") !== undefined && !(yield* isLate))
    }
  })
