/** Lets an answer of the admin API wait for the counts of its queues, and opens those that open on demand. */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import type { HostedQueue } from "../topology/Topology.js"
import { hasCounts } from "../queue/knownCounts.js"

/** A longer list does not wait, because it would open all queues of a node ahead of those that clients need. */
const queuesMax = 1000
const queuesAtOnce = 50
const waitMsMax = 3000

export const awaitCounts = (queues: ReadonlyArray<HostedQueue>): Effect.Effect<void> => {
  const unknown = queues.length > queuesMax ? [] : queues.filter(({ queue }) => !hasCounts(queue))
  if (unknown.length === 0) return Effect.void
  const ask = ({ queue }: HostedQueue) =>
    awaitCallback<void>((resume) =>
      queue.whenCurrent === undefined ? resume(Effect.void) : queue.whenCurrent(() => resume(Effect.void))
    )
  return Effect.asVoid(Effect.timeoutOption(Effect.forEach(unknown, ask, { concurrency: queuesAtOnce }), waitMsMax))
}
