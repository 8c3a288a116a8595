/**
 * A subscription that a session has.
 */
import type { SharedGroup } from "@effectmq/messaging/subscribers/SharedGroup"
import type { SubscribeRequest } from "@effectmq/messaging/subscribers/SubscribeRequest"
import type { Subscription } from "@effectmq/messaging/subscribers/Subscriber"
import type { StoredSubscription } from "./SessionRecords.js"
import { type SubscribeOptions, type SubscribeTarget, withoutPrefix } from "./SubscribeTarget.js"

export interface Kept {
  readonly subscription: Subscription
  readonly group: SharedGroup | undefined
  readonly retainHandling: 0 | 1 | 2
  /** Retained messages of it are still to be sent, also after a restart. */
  replay: boolean
  /** The client may not have it now. */
  isResting: boolean
  /** Of a durable session that left its group: to be called when no restart makes it a member again. */
  left: (() => void) | undefined
}

/** `text`: as the client wrote it. */
export const storedOf = (text: string, { subscription, retainHandling, replay }: Kept): StoredSubscription => {
  const { qos, noLocal, retainAsPublished, subscriptionId, since } = subscription
  const filter = subscription.filter === withoutPrefix(text) ? undefined : subscription.filter
  return { qos, noLocal, retainAsPublished, subscriptionId, since, retainHandling, replay, filter }
}

export const requestOf = (
  { filter, group }: SubscribeTarget,
  { noLocal, qos, retainAsPublished, subscriptionId }: SubscribeOptions,
  since: SubscribeRequest["since"]
): SubscribeRequest => ({ filter, group, qos, noLocal, retainAsPublished, subscriptionId, since })

/** Finds an active subscription that the client wrote differently, and that has the same filter and group. */
export const sameAs = (
  { group, subscription: { filter } }: Kept,
  keptByText: Iterable<readonly [text: string, kept: Kept]>
): readonly [text: string, kept: Kept] | undefined =>
  [...keptByText].find(([, other]) => !other.isResting && other.group === group && other.subscription.filter === filter)

/** The filters whose messages reach a persistent session through its own feed. */
export const loggedFiltersOf = (keptByFilter: ReadonlyMap<string, Readonly<Kept>>): Array<string> =>
  [...keptByFilter.values()].flatMap(({ group, subscription: { filter, qos } }) => (group === undefined && qos > 0 ? filter : []))
