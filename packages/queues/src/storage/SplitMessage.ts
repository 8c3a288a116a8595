/**
 * A message that is too large for one batch, as consecutive records of its lane.
 *
 * The first is a `MessageRecord` with the first part of the body and the size of the whole. Each further record has no key and no headers,
 * and the next part as its value. Those count as settled from the start, so that a message still has one unsettled offset.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { noHeaders } from "@effectmq/schemas/record/RecordHeaders"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { QueueMessage } from "../messages/QueueMessage.js"
import { recordHeaders } from "./MessageRecord.js"

export const partsMax = 32
const partBytes = 4 * 1024 * 1024

export const partCountOf = (bodySize: number): number => Math.max(1, Math.min(partsMax, Math.ceil(bodySize / partBytes)))

/** The batch with one part of a message. */
export const encodePart = (message: QueueMessage, index: number, arrivedAtMs: number): Buffer => {
  const { bodyEnd, bodySize, bodyStart, bytes, routingKey } = message
  const count = partCountOf(bodySize)
  const size = Math.ceil(bodySize / count)
  const start = bodyStart + index * size
  const end = Math.min(bodyEnd, start + size)
  const builder = new RecordBatchBuilder({ sizeBytes: size + message.sizeBytes - bodySize + 1024 })
  if (index === 0) builder.appendRange(arrivedAtMs, routingKey, bytes, start, end, recordHeaders(message, count > 1))
  else builder.appendRange(arrivedAtMs, undefined, bytes, start, end, noHeaders)
  return builder.finish()
}

export const isLaterPart = ({ bytes, valueEnd }: RecordCursor): boolean => bytes[valueEnd] === 0

/** The whole of the message whose first part is at `offset`; undefined where a part is missing. */
export const joinParts = (shard: Shard, offset: number, first: QueueMessage, bodySize: number) =>
  Effect.gen(function* () {
    const { exchange, expirationMs, persistent, priority, properties, publishedAtMs, routingKey } = first
    const bytes = Buffer.allocUnsafeSlow(properties.length + bodySize)
    const start = properties.copy(bytes)
    let end = start + first.body.copy(bytes, start)
    for (let at = offset + 1; end < bytes.length; at++) {
      const [batch] = (yield* shard.read(at, { bytesMax: 1 })).batches
      const cursor = batch && new RecordCursor(batch)
      if (cursor?.next() !== true || cursor.offset !== at || !isLaterPart(cursor)) return undefined
      end += cursor.bytes.copy(bytes, end, cursor.valueStart, cursor.valueEnd)
    }
    const facts = [persistent, priority, expirationMs, publishedAtMs, first.format] as const
    const message = new QueueMessage(exchange, routingKey, bytes, 0, start, start, end, false, ...facts)
    message.hasDied = first.hasDied
    return message
  })
