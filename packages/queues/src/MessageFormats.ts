/**
 * What queues need of the formats of their messages. They keep the bytes that were published, and call this for the few things that they write into them.
 */
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { Death, Buried } from "./messages/Death.js"
import type { StreamFilter } from "./Queue.js"
import type { QueueMessage } from "./messages/QueueMessage.js"

export interface StreamWriter {
  append(builder: RecordBatchBuilder, message: QueueMessage, arrivedAtMs: number): void
  /** A batch is complete. */
  forget(): void
}

export interface MessageFormats {
  /** The message as it goes on to the exchange for dead letters. */
  bury(message: QueueMessage, death: Death): Buried
  /** The message of a quorum queue as a consumer gets it after it came back. */
  redelivered(message: QueueMessage, counts: { readonly deliveryCount: number; readonly failures: number }): QueueMessage
  /** Writes records that every protocol can read. */
  streamWriter(): StreamWriter
  /** What a consumer of a stream gets of a record; undefined where it does not want it. */
  streamMessageAt(record: RecordCursor, filter?: StreamFilter): QueueMessage | undefined
}
