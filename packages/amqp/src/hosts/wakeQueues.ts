/**
 * Wakes the queues of a virtual host that has been restored. Clients wait for this pass, and each of its turns of the event loop also runs the
 * node's other work, so it takes as few turns as it can.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import type { Topology } from "../topology/Topology.js"

/** A queue does its work after the turn in which it is woken, so the clock cannot bound that work. A budget does. */
const costPerTurnMax = 2000
const idleCost = 1
/** Such a queue reads its first messages to see whether they have expired, or may expire itself. */
const busyCost = 20
const queuesPerLook = 512

/** A queue that is not open yet does no work when it is woken. One in another shard group has read its first messages already. */
const costOf = (queue: Queue): number => {
  if (queue.fault !== undefined) return 0
  if (queue instanceof RemoteQueue) return idleCost
  return queue.counts().ready > 0 || queue.settings.expiresMs !== undefined ? busyCost : idleCost
}

/** Yields each queue after it has been woken. */
export function* wakeQueues({ queuesByName }: Topology): Generator<Queue> {
  for (const { queue } of queuesByName.values()) {
    if (queue.kind === "stream") continue
    queue.configure(queue.settings)
    yield queue
  }
}

/** Runs a pass of `wakeQueues` with pauses. */
export const wakeInSteps = (woken: Iterable<Queue>): Effect.Effect<void> =>
  Effect.gen(function* () {
    const pause = makePause("amqp.wake-queues")
    let cost = 0
    let count = 0
    for (const queue of woken) {
      cost += costOf(queue)
      if (cost >= costPerTurnMax) {
        cost = 0
        yield* nextTurnOf("amqp.wake-queues")
      } else if (++count % queuesPerLook === 0) yield* pause
    }
  })
