/**
 * Keeps the time in which no client can reach a virtual host from counting towards `x-expires`. The restore of a virtual host, and the
 * activation or closing of its shard group, can take longer than a queue may be unused.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { Topology } from "../topology/Topology.js"
import { wakeInSteps } from "./wakeQueues.js"

const expires = ({ kind, settings }: Queue): boolean => settings.expiresMs !== undefined && kind !== "stream"

export class QueueExpiry {
  /** The queues whose time ran out during the pause. It is undefined if there is no pause. */
  private spared: Set<Queue> | undefined

  readonly isSpared = (queue: Queue): boolean => {
    if (this.spared === undefined || !expires(queue)) return false
    this.spared.add(queue)
    return true
  }

  pause(): void {
    this.spared ??= new Set()
  }

  /** Gives each queue its whole time again. */
  restart({ queuesByName }: Topology): Effect.Effect<void> {
    return Effect.suspend(() =>
      visitInSteps("amqp.queue-expiry", queuesByName.values(), ({ queue }) => {
        // A queue of another shard group begins its time when it is attached. A touch would move it ahead of the link's backlog.
        if (expires(queue) && !(queue instanceof RemoteQueue && !queue.isAttached)) queue.touch()
      })
    )
  }

  resume(topologies: ReadonlyArray<Topology>): Effect.Effect<void> {
    return Effect.flatMap(
      Effect.forEach(topologies, (topology) => this.restart(topology), { discard: true }),
      () => {
        const { spared = [] } = this
        this.spared = undefined
        return wakeInSteps(wake(spared))
      }
    )
  }
}

/** A queue that was spared has no timer any more. */
function* wake(queues: Iterable<Queue>): Generator<Queue> {
  for (const queue of queues) {
    queue.configure(queue.settings)
    yield queue
  }
}
