/**
 * Creates a session and its subscriptions from its records.
 */
import { parseFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import { Session } from "../sessions/core/Session.js"
import type { SubscribeTarget } from "../sessions/core/SubscribeTarget.js"
import type { SessionContext } from "../sessions/core/SessionPorts.js"
import type { StoredSubscription } from "../sessions/core/SessionRecords.js"
import type { LoadedSession } from "./LoadedSession.js"

export const noLimits = { lengthMax: Number.POSITIVE_INFINITY, levelsMax: Number.POSITIVE_INFINITY }

export const makeSession = (
  context: SessionContext<Session>,
  clientId: string,
  loaded: LoadedSession,
  progress: LoadedSession["progress"],
  durable = true
): Session => {
  const { header } = loaded
  if (header === undefined) throw new Error(`session ${clientId} has no header`)
  const { version, incarnation, createdAtMs } = header
  const session = new Session({ clientId, version, incarnation, createdAtMs, durable }, context)
  const subscriptions: Array<readonly [SubscribeTarget, StoredSubscription]> = []
  for (const [text, stored] of loaded.subscriptionsByFilter) {
    const parsed = parseFilter(text, noLimits)
    if (typeof parsed === "string") continue
    const group = parsed.kind === "shared" ? parsed.group : undefined
    subscriptions.push([{ text, filter: stored.filter ?? parsed.filter, group }, stored])
  }
  session.restore(header, subscriptions, progress)
  return session
}
