/**
 * When a message in a queue expires.
 */
import { postponedMs } from "@effectmq/schemas/time/NodeClock"
import type { Entry } from "../Entry.js"
import type { QueueMessage } from "../QueueMessage.js"
import type { QueueSettings } from "../QueueSettings.js"

/** The shorter of the queue's and the message's time to live. Infinity if neither has one. */
export const timeToLiveMs = (
  { messageTtlMs = Number.POSITIVE_INFINITY }: QueueSettings,
  { expirationMs }: QueueMessage
): number => (expirationMs < 0 ? messageTtlMs : Math.min(messageTtlMs, expirationMs))

/** While the clock is in doubt, a message that arrived before the doubt expires by the earlier time. */
export const hasExpired = ({ expiresAtMs, message }: Entry, settings: QueueSettings, nowMs: number): boolean =>
  expiresAtMs <= nowMs &&
  expiresAtMs + postponedMs(message === undefined ? 0 : expiresAtMs - timeToLiveMs(settings, message)) <= nowMs
