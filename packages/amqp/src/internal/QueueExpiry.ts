/**
 * Keeps the time in which no client can reach a virtual host from counting towards `x-expires`. The restore of a virtual host, and the
 * activation or closing of its shard group, can take longer than a queue may be unused.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { RemoteQueue } from "@effectmq/queues/RemoteQueue"
import { visitInSteps } from "@effectmq/schemas/Ticks"
import * as Effect from "effect/Effect"
import type { Topology } from "../exchanges/Topology.js"
import { wakeInSteps } from "./wakeQueues.js"

const expires = ({ kind, settings }: Queue): boolean => settings.expiresMs !== undefined && kind !== "stream"

export class QueueExpiry {
  private isPaused = false

  readonly isSpared = (queue: Queue): boolean => this.isPaused && expires(queue)

  pause(): void {
    this.isPaused = true
  }

  /** Gives each queue its whole time again. Returns the queues that can expire. */
  restart({ queuesByName }: Topology): Effect.Effect<ReadonlyArray<Queue>> {
    return Effect.suspend(() => {
      const expiring: Array<Queue> = []
      const visit = visitInSteps(queuesByName.values(), ({ queue }) => {
        // A queue of another shard group begins its time when it is attached. A touch would move it ahead of the link's backlog.
        if (!expires(queue) || (queue instanceof RemoteQueue && !queue.isAttached)) return
        queue.touch()
        expiring.push(queue)
      })
      return Effect.as(visit, expiring)
    })
  }

  resume(topologies: ReadonlyArray<Topology>): Effect.Effect<void> {
    return Effect.flatMap(
      Effect.forEach(topologies, (topology) => this.restart(topology)),
      (expiring) => {
        this.isPaused = false
        return wakeInSteps(wake(expiring.flat()))
      }
    )
  }
}

/** A queue that was spared has no timer any more. */
function* wake(queues: ReadonlyArray<Queue>): Generator<Queue> {
  for (const queue of queues) {
    queue.configure(queue.settings)
    yield queue
  }
}
