/**
 * A message in a queue, from when it enters the queue's memory until it is settled. Channels hold it as a `Delivery`.
 */
import type { QueueMessage } from "../messages/QueueMessage.js"
import type { Delivery } from "../Queue.js"
import { type Claim, claimState as entryState } from "../core/Claims.js"
import type { QueueSubscription } from "./QueueSubscription.js"

export { entryState }

export class Entry implements Delivery, Claim<QueueSubscription> {
  state: number = entryState.ready
  deliveryCount = 0
  /** How often it came back because something went wrong. */
  failures = 0
  /** Returns that were no failures, and count towards the delivery limit all the same. */
  countedReleases = 0
  /** Undefined for a get. */
  holder: QueueSubscription | undefined = undefined
  timedAt = -1
  /** Of the lane's store; -1: it is in memory alone. */
  offset = -1

  constructor(
    /** Undefined while it is only in the store. */
    public message: QueueMessage | undefined,
    readonly lane: number,
    /** Its place: entries of a lane are given out by it. */
    readonly order: number,
    readonly bodySize: number,
    /** Infinity: never. */
    readonly expiresAtMs: number,
    readonly arrivedAtMs = 0
  ) {}

  get isDying(): boolean {
    return this.state === entryState.dying
  }
}
