/**
 * Decides when a shard group that starts sends its routes to the other groups.
 *
 * Invariant: no timer cuts a restore short. The other groups treat the first routes as complete, and stop keeping messages for every filter
 * that is missing in them.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { PeerGroups } from "./PeerGroups.js"

/** How long an activated group waits before it concludes that its composition has no protocol that joins. */
export const unannouncedJoinMsMax = 30_000

export interface Joining {
  readonly expectJoin: () => void
  readonly holdJoin: () => () => void
  readonly join: Effect.Effect<void>
}

export const makeJoining = (
  peers: Pick<PeerGroups, "isRestored" | "restored">,
  group: Pick<ActiveGroup, "afterActivation">,
  time: Pick<Time, "after">
): Effect.Effect<Joining, never, Scope> => {
  let isExpected = false
  const holds = new Set<unknown>()
  const waiting: Array<() => void> = []
  const whenReleased = (task: () => void) => (holds.size === 0 ? task() : void waiting.push(task))
  const joinUnlessExpected = () =>
    whenReleased(() => {
      if (!isExpected && !peers.isRestored) peers.restored(() => {})
    })
  return Effect.as(group.afterActivation(Effect.sync(() => void time.after(unannouncedJoinMsMax, joinUnlessExpected))), {
    expectJoin: () => {
      isExpected = true
    },
    holdJoin: () => {
      const release = () => {
        holds.delete(release)
        if (holds.size === 0) for (const task of waiting.splice(0)) task()
      }
      holds.add(release)
      return release
    },
    join: awaitCallback<void>((resume) => whenReleased(() => peers.restored(() => resume(Effect.void))))
  })
}
