/**
 * The source id with which a message is written to bound topics and queues.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { type SourceId, sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import type { Message } from "./Message.js"

/** Whether `Delayed` has numbered the message. Such an origin is unique only in its shard group, so `Delayed` gives the source id too. */
export const isNumberedId = (origin: string): boolean => /^d:[0-9a-z]+:[0-9a-z]+$/.test(origin)

/**
 * undefined for a message that the broker never passes on twice. The content is part of the id, because a client that has lost its own state
 * can send another message under the same packet identifier, and so with the same origin.
 */
export const sourceIdOfMessage = (message: Message): SourceId | undefined => {
  const { origin } = message
  if (message.sourceId !== undefined || origin === undefined) return message.sourceId
  if (isNumberedId(origin)) return undefined
  const checksum = crc32c(message.bytes, message.payloadStart, message.payloadEnd)
  // A place in the log of another group is used again after a restore. The time in its record is not.
  const timeMs = origin.startsWith("n:") ? message.publishedAtMs : 0
  return (message.sourceId = sourceIdOf("origin", origin, message.topic, checksum, timeMs))
}

/** The id of a new message that is made from the message with the given id. */
export const derivedSourceId = (sourceId: SourceId, ...parts: ReadonlyArray<string>): SourceId =>
  sourceIdOf("derived", sourceId, ...parts)
