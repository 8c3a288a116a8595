/**
 * What both sides of a link between queues derive from its messages.
 */
import type { LinkedQueueState, QueueRequest, WithoutCall } from "@effectmq/schemas/rpc/QueueLink"
import type { Delivery, Queue } from "../Queue.js"

export type Call = WithoutCall<QueueRequest>

/** In place of a `QueueSettlement`. */
export const unsettled = -1

export const placeOf = ({ arrivedAtMs = 0, lane = 0, offset = -1 }: Delivery) => [offset, lane, Math.floor(arrivedAtMs)] as const

export const stateOf = (queue: Queue): LinkedQueueState => ({
  counts: queue.counts(),
  totals: queue.totals?.(),
  fault: queue.fault,
  foreignTopic: queue.foreignTopic
})
