/**
 * What a lane needs of its store: a log of messages with dense offsets that knows which of them are settled.
 */
import type { DestinationSources } from "@effectmq/eventsource/deduplication/DestinationSources"
import type { QueueMessage } from "./messages/QueueMessage.js"
import type { Entry } from "./delivery/Entry.js"
import type { Publisher } from "./Queue.js"

export interface StoredMessage {
  readonly message: QueueMessage
  readonly offset: number
  readonly arrivedAtMs: number
  /** Times it came back because something went wrong, as far as was stored. */
  readonly failures: number
  /** Somebody may have got it before. */
  readonly wasGivenOut: boolean
}

/** `nextOffset`: where the next read goes on. What is missing before it is settled, or lost. */
export type ReadCallback = (found: ReadonlyArray<StoredMessage>, nextOffset: number) => void

export interface LaneStore {
  /** No other store has this name, not even that of a later queue with the same name. */
  readonly name: string
  /** The source ids of the messages that it has stored. `append` adds that of its message, which must not be a repeat. */
  sources(): DestinationSources | undefined
  /**
   * Puts the message behind all others, at the end of the tick; answers its offset, which `entry` gets too. The publisher is told when it
   * is durable, or refused.
   */
  append(
    message: QueueMessage,
    arrivedAtMs: number,
    entry: Entry | undefined,
    publisher: Publisher | undefined,
    tag: number
  ): number
  /** One past the last offset given. */
  endOffset(): number
  /** One past the last offset that can be read. */
  committedOffset(): number
  /** Unsettled messages from an offset on. The callback comes later, once; for an offset that is not committed yet, when it is. */
  read(fromOffset: number, bytesMax: number, callback: ReadCallback): void
  /** The message is done. */
  settle(offset: number, bodySize: number): void
  /** All from an offset to the end are done, apart from the rising offsets in `except`. Their bodies have so many bytes. */
  settleFrom(offset: number, bytes: number, except?: ReadonlyArray<number>): void
  /** The message came back because something went wrong, so often by now. */
  failed(offset: number, failures: number): void
  /** Everything before this offset may have been given out. */
  givenOut(offset: number): void
  /** Whether the previous owner has crashed. It may then have delivered messages that it never stored. */
  readonly followsCrash: boolean
  /** Reads report everything before this offset as given out. */
  wasGivenOut(offset: number): void
}

/** Whom a store tells what happens to it. */
export interface LaneStoreOwner {
  /** More can be read. */
  committed(): void
  /** These were not stored, and neither were so many that are not in memory. */
  refused(entries: ReadonlyArray<Entry>, otherCount: number, otherBytes: number): void
}
