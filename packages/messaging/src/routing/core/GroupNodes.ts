/**
 * Shared subscriptions with members in several shard groups: the group that accepts a message chooses one of them, which gives it to a member.
 * The choice travels in the message.
 */
import type { Message } from "../../messages/Message.js"
import { wasReceived } from "../../messages/MessageRecord.js"
import { unknownSubscriptions } from "../../messages/SharedChoices.js"

interface NamedGroup {
  readonly name: string
  readonly filter: string
}

export const groupKey = ({ name, filter }: NamedGroup): string => `${name}/${filter}`

/** Whether a message is for the subscription's members in the shard group `groupId`. */
export const isForMembersHere = (message: Message, group: NamedGroup, groupId: number | undefined): boolean => {
  const chosen = message.shared?.[groupKey(group)]
  if (chosen !== undefined) return groupId === undefined || chosen === groupId
  return !wasReceived(message) || message.shared?.[unknownSubscriptions] !== undefined
}

/** Whether both lists have the same shared subscriptions in the same order, as the routes of a fleet's topics do. */
export const areSameGroups = (left: ReadonlyArray<NamedGroup>, right: ReadonlyArray<NamedGroup>): boolean => {
  if (left.length !== right.length) return false
  for (let at = 0; at < left.length; at++) if (left[at] !== right[at]) return false
  return true
}
