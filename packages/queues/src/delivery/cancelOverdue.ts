/**
 * Cancels the consumers of a queue that keep a message for too long. All that they hold goes back.
 */
import type { Claims } from "../core/Claims.js"
import type { Entry } from "./Entry.js"
import type { Queue } from "../Queue.js"
import type { QueueSubscription } from "./QueueSubscription.js"

export const cancelOverdue = (queue: Pick<Queue, "release">, claims: Claims<QueueSubscription, Entry>, nowMs: number): void => {
  const subscriptions = new Set(claims.overdue(nowMs).map(({ holder }) => holder))
  if (subscriptions.size === 0) return
  for (const subscription of subscriptions) subscription?.cancel()
  for (const entry of [...claims.heldBy(subscriptions)].sort((left, right) => left.order - right.order))
    queue.release(entry, true)
  for (const subscription of subscriptions) subscription?.consumer.cancelled("timeout")
}
