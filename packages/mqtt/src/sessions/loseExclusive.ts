/**
 * Takes an exclusive subscription from a session, and disconnects its client.
 */
import { ReasonCode } from "../codec/ReasonCode.js"
import type { Session } from "./core/Session.js"
import { isExclusive } from "./core/SubscribeTarget.js"

export const loseExclusive = (session: Session | undefined, filter: string): void => {
  if (session === undefined) return
  for (const [text, { subscription }] of [...session.subscriptions]) {
    if (isExclusive(text) && subscription.filter === filter) session.unsubscribe(text)
  }
  session.client?.end(ReasonCode.quotaExceeded, "another client holds this exclusive subscription")
}
