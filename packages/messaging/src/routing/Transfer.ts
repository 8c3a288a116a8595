/**
 * A transfer passes a message of a shared subscription from one shard group to another. Its choices name only that subscription, and mark
 * it so that every other subscriber skips it, also when it is read from a log.
 */
import { parseChoices, type SharedChoices } from "../messages/SharedChoices.js"
import type { Message } from "../messages/Message.js"
import type { LogEntry } from "../subscribers/Subscriber.js"

/** No key of a subscription equals this, because a key has a slash. */
const transferMark = "!"
const originPrefix = "t:"

export interface SubscriptionName {
  readonly name: string
  readonly filter: string
}

export const isTransfer = ({ shared }: Message): boolean => shared !== undefined && shared[transferMark] !== undefined

/** `key` is the subscription's `groupKey`. */
export const transferOf = (message: Message, key: string, groupId: number, origin?: string): Message => {
  const transfer = origin === undefined ? message.withoutOrigin() : message.with({ origin })
  transfer.shared = parseChoices(JSON.stringify({ [key]: groupId, [transferMark]: 0 }))
  transfer.sourceId = undefined
  return transfer
}

/** The origin of the record that transfers a logged message of QoS 2. It shows after a crash that the transfer has happened. */
export const transferOriginOf = (key: string, { offset }: Pick<LogEntry, "offset">): string => `${originPrefix}${offset}:${key}`

export const hasTransferOrigin = ({ origin }: Message): boolean => origin?.startsWith(originPrefix) === true

const namesByChoices = new WeakMap<SharedChoices, ReadonlyArray<SubscriptionName & { readonly groupId: number }>>()

/** The subscriptions for which a shard group was chosen, each with that group. */
export const chosenSubscriptions = (choices: SharedChoices) => {
  const known = namesByChoices.get(choices)
  if (known !== undefined) return known
  const names = Object.entries(choices).flatMap(([key, groupId]) => (key.includes("/") ? { ...nameOfKey(key), groupId } : []))
  namesByChoices.set(choices, names)
  return names
}

export const nameOfKey = (key: string): SubscriptionName => {
  const at = key.indexOf("/")
  return { name: key.slice(0, at), filter: key.slice(at + 1) }
}
