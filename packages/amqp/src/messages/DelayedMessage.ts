/**
 * A message that waits for its delayed exchange, as the payload of a delayed message of the broker:
 *
 *     version u8 = 1 | flags u8 | priority i16 | expiration i64 | exchange: size u8, text | routing key: size u8, text
 *     | properties: size u32, bytes | body
 *
 * Flags: 1 persistent, 2 it is a dead letter, 16 times its format.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { packedMessage } from "@effectmq/queues/messages/QueueMessage"
import type { AmqpMessage } from "./AmqpMessage.js"
import { writeShortText } from "../codec/FieldTable.js"

const version = 1

export const encodeDelayed = (exchange: string, message: AmqpMessage): Buffer => {
  const writer = new ByteWriter({ sizeBytes: message.sizeBytes + 64 })
  writer.uint8(version)
  writer.uint8((message.persistent ? 1 : 0) | (message.hasDied ? 2 : 0) | (message.format << 4))
  writer.uint16(message.priority)
  writer.int64(message.expirationMs)
  writeShortText(writer, exchange)
  writeShortText(writer, message.routingKey)
  writer.uint32(message.propertiesEnd - message.propertiesStart)
  writer.bytes(message.bytes, message.propertiesStart, message.propertiesEnd)
  writer.bytes(message.bytes, message.bodyStart, message.bodyEnd)
  return writer.copy()
}

/** @throws BytesError */
export const decodeDelayed = (payload: Buffer, nowMs: number): AmqpMessage => {
  const reader = new ByteReader(payload)
  const found = reader.uint8()
  if (found !== version) throw new Error(`a delayed message of version ${found}`)
  const flags = reader.uint8()
  const priority = reader.int16()
  const expirationMs = reader.int64()
  const exchange = reader.utf8(reader.uint8())
  const routingKey = reader.utf8(reader.uint8())
  const properties = reader.bytes(reader.uint32())
  const body = reader.bytes(reader.remaining)
  const facts = { persistent: (flags & 1) !== 0, priority, expirationMs, publishedAtMs: nowMs, format: flags >>> 4 }
  const message = packedMessage(exchange, routingKey, properties, [body], facts)
  message.hasDied = (flags & 2) !== 0
  return message
}
