/**
 * What the subscriptions of one subscriber come to for a topic.
 */
import type { Message } from "../messages/Message.js"
import { wereAllReached } from "../messages/spellings.js"
import type { Match, MessageGroup, QoS, Subscriber, Subscription } from "./Subscriber.js"

/** Whether QoS 1 and 2 reach the subscriber of such a subscription by way of the log. */
export const isStored = (subscriber: Subscriber, qos: QoS): boolean => subscriber.durable && qos > 0

export const isLogged = (match: Match): boolean => isStored(match.subscriber, match.qos)

/** Whether the option No Local keeps the message from the subscriber [MQTT-3.8.3-3], or it has had the message under another topic. */
export const isWithheld = (match: Match, message: Message): boolean =>
  (match.noLocal && match.subscriber.clientId === message.publisher) ||
  (message.earlierTopics !== undefined && wereAllReached(message, match.filters, match.subscriber))

/** What one subscription alone comes to. */
export const matchOf = (subscriber: Subscriber, subscription: Subscription, group: MessageGroup | undefined): Match => ({
  subscriber,
  filters: subscription.filter,
  qos: subscription.qos,
  noLocal: subscription.noLocal,
  retainAsPublished: subscription.retainAsPublished,
  subscriptionIds: subscription.subscriptionId === undefined ? undefined : [subscription.subscriptionId],
  since: subscription.since,
  epoch: subscription.epoch,
  group
})

/** The same with one more subscription of the subscriber. */
export const mergeMatch = (match: Match, subscription: Subscription): Match => ({
  subscriber: match.subscriber,
  filters: [subscription.filter].concat(match.filters),
  qos: Math.max(match.qos, subscription.qos) as QoS,
  // Every one of them has to forbid the publisher's own messages, else one of them wants it.
  noLocal: match.noLocal && subscription.noLocal,
  retainAsPublished: match.retainAsPublished || subscription.retainAsPublished,
  subscriptionIds:
    subscription.subscriptionId === undefined
      ? match.subscriptionIds
      : [...(match.subscriptionIds ?? []), subscription.subscriptionId],
  since: match.since.map((offset, source) => Math.min(offset, subscription.since[source] ?? 0)),
  epoch: match.epoch && subscription.epoch && Math.min(match.epoch, subscription.epoch),
  group: match.group
})
