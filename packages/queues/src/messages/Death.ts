/**
 * How a message left a queue without having been consumed, and when it may not come back.
 */
import type { QueueMessage } from "./QueueMessage.js"

export type DeathReason = "rejected" | "expired" | "maxlen" | "delivery_limit"

export interface Death {
  readonly queue: string
  readonly reason: DeathReason
  readonly timeMs: number
  /** Undefined: the keys that the message came with. */
  readonly routingKey: string | undefined
  readonly deadLetterExchange: string
}

export interface Buried {
  readonly message: QueueMessage
  readonly routingKeys: ReadonlyArray<string>
  /** Queue and reason of each death, the newest first. */
  readonly deaths: ReadonlyArray<Pick<Death, "queue" | "reason">>
}

/**
 * Whether a message may enter a queue after its last death: not where it died there before and everything since happened by itself, for
 * then it would go round for ever.
 */
export const mayEnter = (deaths: Buried["deaths"], queue: string): boolean => {
  if (deaths[0]?.reason === "rejected") return true
  const before = deaths.findIndex((death) => death.queue === queue)
  return before === -1 || deaths.slice(0, before + 1).some(({ reason }) => reason === "rejected")
}
