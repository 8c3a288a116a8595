/**
 * What the space of a tenant, and the protocols on it, know of other shard groups.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Route } from "./routing/core/Route.js"
import type { RemoteMembers } from "./subscribers/RemoteMembers.js"
import type { Message } from "./messages/Message.js"
import type { Acknowledger, PendingPublish } from "./routing/Publish.js"
import type { RemoteCursor } from "./retained/RetainedEntry.js"
import type { CoveredTopics } from "./routing/core/topicsOfKey.js"
import type { KeyFilters } from "./topics/core/KeyFilterTree.js"
import type { LogEntry } from "./subscribers/Subscriber.js"

/** The will of a client, as another group publishes it. */
export interface KeptWill {
  /** Its timestamp is the number of the connection, which follows the clock. Its expiry time is relative to that timestamp. */
  readonly message: Message
  readonly delaySeconds: number
  /** Whose it is. */
  readonly user?: string | undefined
  readonly external?: ExternalIdentity | undefined
}

/** The event that says that a client is gone. Its publisher adds the time to the JSON. */
export interface LastEvent {
  /** The number of the client's connection, which follows the clock. */
  readonly connection: number
  readonly topic: string
  readonly json: string
}

/** Has other shard groups report this group's clients as gone if this group is lost. */
export interface ClientPresence {
  connected(clientId: string, event: LastEvent): void
  /** This group has reported the end itself. `isLate`: the client may have connected to another group before that. */
  ended(clientId: string, connection: number, isLate: boolean): void
  /** The end of an earlier connection was reported after the client had connected to this group. */
  onReported: (clientId: string) => void
}

/** `isRefused`: the message is over a limit of its owner. */
export type RetainedWritten = (error: StorageError | undefined, isRefused: boolean) => void

/** The tenant's retained messages in the shard groups that own them. */
export interface RetainedOwners {
  /** Whether every online group has handed over its messages in the current layout. */
  readonly isSettled: boolean
  /** An offline group has no copy of a message that was removed before this time. */
  readonly removalsNeededSinceMs: number
  /** `waitedMs`: how long ago the message should have been published. */
  write(message: Message, done: RetainedWritten | undefined, waitedMs?: number): void
  /** Counts and logs a failed write whose publisher cannot be told. */
  noteDropped(message: Message, error: StorageError): void
  /** A retained message is going to this group's subscribers. */
  noteLive(message: Message): void
  /** `position` is that of an earlier cursor, to go on from. */
  find(filter: string, position?: number): RemoteCursor
}

/** The tenant's subscribers in other shard groups. */
export interface SpacePeers {
  /** The id of this shard group. */
  readonly nodeId: number
  /** The cluster has no other group. */
  readonly isAlone: boolean
  /** undefined while this group stores all retained messages itself. */
  readonly retained: RetainedOwners | undefined
  /** Undefined if the cluster has no other group. */
  readonly sharedMembers: RemoteMembers | undefined
  readonly lastEvents: ClientPresence
  /** The filters of the other groups, for messages with a routing key. */
  readonly keyFilters: ReadonlyArray<KeyFilters>
  /** Calls back once the other groups have the messages that were published so far, or are offline. */
  whenForwarded(callback: () => void): void
  /** Whether another group is behind in this group's log. */
  readonly readsAgain: boolean
  /** A message with destinations has committed in the log. */
  committed(publish: PendingPublish): void
  readAgain(entry: LogEntry, route: Route): void
  /** Whether the cluster may have gone on without this group, which would not know it yet. */
  readonly mayBeBehind: boolean
  /** Whether the message waits: it is not certain whom it is for. */
  isHolding(message: Message, isWill: boolean): boolean
  hold(message: Message, acknowledger: Acknowledger | undefined, token: number): number
  /** Calls back when every online group has applied the current subscriptions. */
  whenTold(callback: () => void): void
  /** Whether a client of another group has the filter to itself. */
  isExclusive(filter: string): boolean
  /** Whether another group has a match for the topic, apart from the stand-in that this exclusive filter announces. */
  hasRealMatch(topic: string, standInFilter: string): boolean
  /** Whether other groups may have exact filters that this one knows only by their shape. */
  readonly mayHaveCovers: boolean
  /** The exact filters with a dot that a routing key may reach under the covers of other groups. `plainTopic` is the key with a slash for each dot. */
  coveredTopicsOf(plainTopic: string): CoveredTopics | undefined
  /** Whether a publisher that needs the exact number of receivers should wait, because the topic's owner is being asked for them. */
  awaitsOwner(topic: string): boolean
  /** A client of this group has it, or has it no more. */
  setExclusive(filter: string, isHeld: boolean): void
  /** Sets the will that is published for the client if this group is lost. undefined withdraws it. */
  setWill(clientId: string, will: KeptWill | undefined): void
  /** A client has come to this group or another. */
  clientCame(clientId: string, startsNew: boolean): void
  /**
   * Called when the cluster went on without this group: clients that were connected before have missed messages. `isWillPublished` says
   * whether another group has published a client's will. May be called again for the same time.
   */
  onFenced: (beforeMs: number, isWillPublished: (clientId: string, connection?: number) => boolean) => void
  /** Another client, of another group, has the filter to itself, which one of this group has too. */
  onExclusiveLost: (filter: string) => void
  /** Writes where the others stand. */
  save(): void
  flush(): void
}
