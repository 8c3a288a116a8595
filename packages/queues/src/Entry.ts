/**
 * A message in a queue, from when it enters the queue's memory until it is settled. Channels hold it as a `Delivery`.
 */
import type { QueueMessage } from "./QueueMessage.js"
import type { Delivery } from "./Queue.js"

export const entryState = {
  ready: 0,
  /** A consumer or a get has it. */
  held: 1,
  /** It is on its way to where dead letters go, and stays until it has arrived. */
  dying: 2,
  gone: 3,
  /** It came back, and is not given out again yet. */
  resting: 4
} as const

export class Entry implements Delivery {
  state: number = entryState.ready
  deliveryCount = 0
  /** How often it came back because something went wrong. */
  failures = 0
  /** Undefined for a get. */
  holder: { unsettled: number } | undefined = undefined
  heldSinceMs = 0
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
    readonly expiresAtMs: number
  ) {}
}
