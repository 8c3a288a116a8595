/**
 * Limits in bytes what a rule or a shovel has taken from a queue, because a prefetch counts only messages.
 */
import type { Allowance } from "./Allowance.js"

/** A message that the destination keeps refusing must not be the only one, because it is recognised by the success of a later one. */
const messagesMin = 2

/** If it returns false, `resume` is called when the consumer should ask again. */
export const mayPrefetch = (taken: Allowance, messageCount: number, resume: () => void): boolean => {
  if (messageCount < messagesMin || !taken.isFull) return true
  taken.whenFree(resume)
  return false
}
