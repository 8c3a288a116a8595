/**
 * Gives the oldest messages of a shared subscription that wait in a session's queue back to that subscription.
 */
import type { MessageGroup } from "@effectmq/messaging/subscribers/Subscriber"
import { release } from "./Delivery.js"
import type { Outbound } from "./Outbound.js"

/** Returns the number of messages. */
export const returnWaiting = (outbound: Outbound, group: MessageGroup, countMax: number): number => {
  let left = countMax
  const deliveries = outbound.takeFromQueue((delivery) => delivery.group === group && left-- > 0)
  for (const delivery of deliveries) release(delivery)
  return deliveries.length
}
