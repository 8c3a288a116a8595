/**
 * Who receives messages, as routing sees it. MQTT sessions are subscribers; so will be AMQP consumers.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Message, QoS } from "../messages/Message.js"
export type { QoS } from "../messages/Message.js"
import type { TopicReader } from "../messages/spellings.js"
import type { Holder } from "./GroupSnapshot.js"

/** One subscription as routing knows it. */
export interface Subscription {
  /** Without a `$share/<group>/` or `$exclusive/` prefix. */
  readonly filter: string
  readonly qos: QoS
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  /** [MQTT5 3.8.2.1.2]; undefined where none was given. */
  readonly subscriptionId: number | undefined
  /** End offset of every source of the tenant's log when the subscription was made: earlier messages are not for it. */
  readonly since: ReadonlyArray<number>
  /** From `RouteTable.epochOf`. A message that has waited without a snapshot since an earlier epoch is not for it. */
  readonly epoch?: number | undefined
}

/** The shared subscription that a message came through, to the member that has it. */
export interface MessageGroup {
  readonly name: string
  readonly filter: string
  /** True where its messages of QoS 1 and 2 come from the log. */
  readonly durable: boolean
  /** The member begins to get the message at QoS 2; `durable` is called when it may leave. */
  begin(source: number, offset: number, holder: Holder, durable: () => void): void
  /** The member is done with the message. */
  settle(source: number, offset: number): void
  /** The member gives the message back. Without `message` it is read from the log again. */
  release(source: number, offset: number, message?: Message): void
  /** The same for a message that is not in the log; false where there is nobody left to take it. */
  releaseLive(message: Message): boolean
}

/** What routing found for one subscriber and topic: its overlapping subscriptions made one [MQTT-3.3.4-2]. */
export interface Match {
  readonly subscriber: Subscriber
  /** The filters of the subscriptions. A single filter is not in a list, which saves memory. */
  readonly filters: string | ReadonlyArray<string>
  /** The highest granted QoS of the overlapping subscriptions. */
  readonly qos: QoS
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  readonly subscriptionIds: ReadonlyArray<number> | undefined
  /** By source: the earliest offset that any of the subscriptions is for. */
  readonly since: ReadonlyArray<number>
  /** The earliest epoch of the subscriptions. */
  readonly epoch?: number | undefined
  /** Set where the message came through a shared subscription: settle or release it there. */
  readonly group: MessageGroup | undefined
}

/** A message as stored: which source (log shard of the tenant) and offset. */
export interface LogEntry {
  readonly message: Message
  readonly source: number
  readonly offset: number
}

/** A publish whose publisher waits until all who store it are done. */
export interface OpenPublish extends LogEntry {
  /** How many are not. */
  waiting: number
  /** One of them is. */
  done(error: StorageError | undefined): void
}

/** The messages of one shared subscription that wait in a member's queue. */
export interface MemberBacklog {
  /** When the first of them was published. */
  readonly oldestAtMs: number
  /** The length of the whole queue. */
  readonly count: number
  /** About how many more messages the queue takes before it is half full. */
  readonly roomCount: number
}

export interface Subscriber extends TopicReader {
  readonly clientId: string
  /** True where QoS 1 and 2 messages for it must be in the log before they are acknowledged. */
  readonly durable: boolean
  /** True while a client is connected. */
  readonly online: boolean
  /** True if it passes itself to `TenantSpace.pumpGroups` after each change of `online`. Shared groups then skip it while it is offline. */
  readonly announcesOnline?: boolean
  /** How many more QoS 1/2 messages it can take now; members of shared groups are chosen by it. */
  readonly capacity: number
  /** False where its feed takes no part in what is being read from the log again; the log is not searched for it then. */
  readonly readsAgain?: boolean
  /** The position of its feed. After a restart, the log is not searched for its earlier messages. */
  logPosition?(source: number): number
  /**
   * From `RouteTable.nextCrowdKey`. With it, the subscriber may get a message some turns after `publish`, in steps with very many others.
   * It must then be the reader of its own feed, and neither this member nor `durable` may change.
   */
  readonly crowdKey?: number | undefined
  /**
   * A message that is not in the log (QoS 0, or a subscriber that is not durable). Without a `crowdKey`, it is called inside `publish`.
   * A message that `wasReturned` by another member of its shared subscription goes before the newer ones that wait.
   */
  deliver(message: Message, match: Match, wasReturned?: boolean): void
  /** Undefined if no message of the shared subscription waits in its queue. */
  backlogOf?(group: MessageGroup): MemberBacklog | undefined
  /** Releases the first waiting messages of the shared subscription that were published before `beforeMs`, and returns their number. */
  returnWaiting?(group: MessageGroup, countMax: number, beforeMs: number): number
  /** Called in place of `deliver` if the message has expired while it waited for a crowd. */
  dropExpired?(message: Message, match: Match): void
  /**
   * A message for a durable subscriber, committed in the log; called in offset order per source, online or not. Called again where the
   * log is read again for those who missed it: its feed knows which.
   */
  deliverLogged(entry: LogEntry, match: Match): void
}
