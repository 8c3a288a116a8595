/**
 * RocketMQ's names as those of stored topics. Its names may have `%` and no dot, ours the reverse, so one stands for the other.
 */
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { refuse } from "./Refusal.js"

/** The whole cluster is one broker to clients, and each node serves all of it. It is also the name of their cluster. */
export const brokerName = "effectmq"

/** Responders address their replies to it. It is not stored. */
export const replyTopic = `${brokerName}_REPLY_TOPIC`

/** Clients drop the trace records of messages that have no region. */
export const regionName = "DefaultRegion"

const retryPrefix = ".RETRY."

export const storedName = (name: string): string =>
  isTopicName(name)
    ? name.replaceAll("%", ".")
    : refuse("name", `invalid topic name "${name}": expected 1 to 249 letters, digits, _, - or %`)

export const isTopicName = (name: string): boolean => {
  const stored = name.replaceAll("%", ".")
  return /^[\w.-]{1,249}$/.test(stored) && stored !== "." && stored !== ".." && !isReservedTopic(stored)
}

export const clientName = (stored: string): string => stored.replaceAll(".", "%")

/** Short enough for the names of its retry and dead-letter topics. */
export const checkGroup = (group: string): string =>
  /^[\w%-]{1,240}$/.test(group)
    ? group
    : refuse("group", `invalid group name "${group}": expected 1 to 240 letters, digits, _, - or %`)

export const retryTopicOf = (group: string): string => storedName(`%RETRY%${group}`)

export const deadLetterTopicOf = (group: string): string => storedName(`%DLQ%${group}`)

export const groupOfRetryTopic = (stored: string): string | undefined =>
  stored.startsWith(retryPrefix) ? clientName(stored.slice(retryPrefix.length)) : undefined
