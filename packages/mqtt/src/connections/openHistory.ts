/**
 * Starts reading a bound topic for a subscription to `$replay/`, either a new one or one that has moved here with its session.
 */
import type { ReplayRequest } from "@effectmq/messaging/bound/TopicReplay"
import { mayReadPart } from "@effectmq/messaging/topics/TopicRights"
import { ReasonCode } from "../codec/ReasonCode.js"
import type { Admission } from "./core/ConnectionContext.js"
import type { ConnectionMachine } from "./core/ConnectionMachine.js"
import { type HistorySubscription, HistorySubscriptions } from "../sessions/core/HistorySubscriptions.js"
import type { Session } from "../sessions/core/Session.js"

type Refusal = readonly [reasonCode: number, reason: string]

const refusalByReason = {
  unbound: [ReasonCode.topicFilterInvalid, "no stored topic is bound to a filter that covers it"],
  denied: [ReasonCode.notAuthorized, "the client may not read the topic"],
  busy: [ReasonCode.quotaExceeded, "the tenant has too many replays: see mqtt.replaysMax"]
} as const

/** Returns a refusal, or the function that starts the deliveries. */
export const openHistory = (
  machine: ConnectionMachine,
  session: Session,
  subscription: HistorySubscription
): Refusal | (() => void) => {
  const { clientId, outbound } = session
  const { permissions, tenant } = machine.admission as Admission
  const { filter, from, noLocal, qos, sinceMs, subscriptionId, text } = subscription
  const subscriptionIds = subscriptionId === undefined ? undefined : [subscriptionId]
  const match = {
    subscriber: session,
    filters: filter,
    qos,
    noLocal,
    retainAsPublished: false,
    subscriptionIds,
    since: [],
    group: undefined
  }
  let isStarted = false
  const request: ReplayRequest = {
    filter,
    sinceMs,
    from,
    mayRead: (topic) => mayReadPart(permissions, topic, filter),
    hasRoom: () => isStarted && outbound.capacity > 0,
    deliver: (message) => {
      if (!noLocal || message.publisher !== clientId) outbound.deliver(message, match)
    },
    ended: (reason) =>
      reason === "denied"
        ? machine.end(ReasonCode.notAuthorized, `the subscription to ${text} is no longer allowed`)
        : machine.end(ReasonCode.implementationSpecificError, `the stored topic of ${text} is gone`)
  }
  // A moved subscription has already been admitted under the limit.
  const replaysMax = from === undefined ? machine.context.options.replaysMax : Number.POSITIVE_INFINITY
  const replay = tenant.space.streams.replay(request, replaysMax)
  if (typeof replay === "string") return refusalByReason[replay]
  outbound.histories ??= new HistorySubscriptions()
  outbound.histories.add(text, replay, subscription)
  return () => {
    isStarted = true
    replay.pump()
  }
}
