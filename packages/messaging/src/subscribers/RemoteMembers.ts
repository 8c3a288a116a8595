/**
 * The members that a tenant's shared subscriptions have in other shard groups. A subscription is named by its `groupKey`.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Message } from "../messages/Message.js"

/** What a shard group must offer to get a message. */
export interface Need {
  /** The message is in a log, and must stay in one. */
  readonly isStored: boolean
  /** The message could stay where it is, so it goes only to connected members that would serve it sooner. */
  readonly wantsRoom: boolean
  /** Those are idle members, and busy members that report a shorter wait than this. */
  readonly waitedMs?: number
}

export interface RemoteMembers {
  /** The id of this shard group. */
  readonly groupId: number
  /** False only if it is certain that no other group has a member. */
  mayExist(key: string): boolean
  isConnected(key: string): boolean
  /** Whether the subscription is durable in another group. */
  isStored(key: string): boolean
  canTransfer(key: string, need: Need): boolean
  /** The shortest wait among the groups that meet the need. It is 0 for idle members, and infinite without such a group. */
  shortestWaitMs(key: string, need: Need): number
  /** Whether a link can carry the message. */
  fits(message: Message): boolean
  /** Returns false if no group can take the message now. With an `origin`, the message goes by way of this group's log. */
  transfer(key: string, message: Message, need: Need, done: (error: StorageError | undefined) => void, origin?: string): boolean
}
