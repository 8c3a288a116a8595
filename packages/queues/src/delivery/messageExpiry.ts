/**
 * When a message in a queue expires.
 */
import { toleranceMs } from "@effectmq/runtime/clock/Agreement"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import type { Entry } from "./Entry.js"
import type { QueueMessage } from "../messages/QueueMessage.js"
import type { QueueSettings } from "../QueueSettings.js"

/** The shorter of the queue's and the message's time to live applies. The result is Infinity if neither has one. */
export const expiryOf = ({ messageTtlMs }: QueueSettings, { expirationMs }: QueueMessage, arrivedAtMs: number): number => {
  if (expirationMs < 0) return messageTtlMs === undefined ? Number.POSITIVE_INFINITY : arrivedAtMs + messageTtlMs
  return arrivedAtMs + Math.min(messageTtlMs ?? expirationMs, expirationMs)
}

/**
 * A message that was stamped by a clock far ahead would block the expiry of all later ones until that time comes. Its time to live
 * is counted from `clockSinceMs` instead, which is when the queue began to follow the present clock.
 */
export const deadlineOf = ({ arrivedAtMs, expiresAtMs }: Entry, nowMs: number, clockSinceMs: number): number =>
  arrivedAtMs > nowMs + toleranceMs ? expiresAtMs - arrivedAtMs + clockSinceMs : expiresAtMs

/** While the clock is in doubt, a message that arrived before the doubt expires by the earlier time. */
export const hasExpired = (entry: Entry, nowMs: number, clockSinceMs: number): boolean => {
  const deadlineMs = deadlineOf(entry, nowMs, clockSinceMs)
  const startedAtMs = deadlineMs === entry.expiresAtMs ? entry.arrivedAtMs : clockSinceMs
  return deadlineMs <= nowMs && deadlineMs + postponedMs(startedAtMs) <= nowMs
}
