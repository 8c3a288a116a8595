/**
 * Gives the oldest messages of a shared subscription that wait in a session's queue back to that subscription.
 */
import type { MessageGroup } from "@effectmq/messaging/subscribers/Subscriber"
import { type Delivery, release } from "./Delivery.js"
import type { Outbound } from "./Outbound.js"

/** Returns the number of messages. */
export const returnWaiting = (outbound: Outbound, group: MessageGroup, countMax: number, beforeMs: number): number => {
  const leaves = (delivery: Delivery) => delivery.group === group && delivery.publishedAtMs < beforeMs
  const deliveries = outbound.takeFromQueue(leaves, countMax)
  for (const delivery of deliveries) release(delivery)
  return deliveries.length
}
