/**
 * A stream's message as a record, which clients of other protocols read as it stands: its headers are the vocabulary of
 * `@effectmq/schemas/record/Headers`, and before them `emq-amqp` with everything that AMQP said (`MessageRecord`). What others wrote comes
 * to AMQP clients by the vocabulary.
 *
 * A message of another format than 0.9.1 is stored converted, and what it was follows in the last header, `emq-native`:
 *
 *     format u8 | has value u8 | properties: size u32, bytes | body before the value: size u32, bytes | body behind the value
 *
 * "Has value" is 0 or 1, or 2 for AMQP 1.0's data sections: the value is their joined bytes, and the body before it is their heads.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { StreamFilter } from "@effectmq/queues/Queue"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { type EncodedHeaders, encodeHeaders } from "@effectmq/schemas/record/RecordHeaders"
import { type AmqpMessage, framedMessage } from "../messages/AmqpMessage.js"
import { type Properties, readProperties, writeProperties } from "../codec/ContentHeader.js"
import { type FieldTable, long } from "../codec/FieldTable.js"
import { fromHeaders, toHeaders } from "../messages/PropertyHeaders.js"
import { amqpHeader, decodeAmqpHeader, MessageWriter } from "@effectmq/queues/storage/MessageRecord"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { StreamWriter } from "@effectmq/queues/MessageFormats"
import { packedMessage } from "@effectmq/queues/messages/QueueMessage"
import type { HeaderFields } from "../messages/AmqpFormat.js"
import { encodeDataSections, splitDataSections } from "../codec/amqp10/DataSections.js"
import { withJoinAnnotation } from "../codec/amqp10/Sections.js"
import { as091, withHeaders } from "../messages/Formats.js"

export const streamHeaders = (message: AmqpMessage): EncodedHeaders =>
  encodeHeaders([amqpHeader(message), ...toHeaders(readProperties(message.properties))])

const nativeHeader = "emq-native"
const hasJoinedValue = 2
const noBytes = Buffer.alloc(0)

/** Its body is left out as far as the record's value has it. */
const encodeNative = ({ body, format, properties }: AmqpMessage, value: Buffer): Buffer => {
  const heads = body.length === value.length ? undefined : splitDataSections(body)?.heads
  const at = heads === undefined ? body.indexOf(value) : -1
  const before = heads ?? (at < 0 ? body : body.subarray(0, at))
  const writer = new ByteWriter({ sizeBytes: properties.length + before.length + 64 })
  writer.uint8(format)
  writer.uint8(heads !== undefined ? hasJoinedValue : at < 0 ? 0 : 1)
  for (const part of [properties, before]) {
    writer.uint32(part.length)
    writer.bytes(part)
  }
  if (at >= 0) writer.bytes(body.subarray(at + value.length))
  return writer.view()
}

/** undefined where there is none, or where a Kafka client has written or changed it. */
const nativeOf = (record: RecordCursor, exchange: string, key: string, offset: HeaderFields): AmqpMessage | undefined => {
  const last = record.headers().at(-1)
  if (last?.name !== nativeHeader || last.value === undefined) return undefined
  try {
    const reader = new ByteReader(last.value)
    const format = reader.uint8()
    const hasValue = reader.uint8()
    const value = record.value ?? noBytes
    const sections = reader.bytes(reader.uint32())
    // Records that were joined before there was an annotation do not have it.
    const properties = hasValue === hasJoinedValue ? withJoinAnnotation(sections) : sections
    const before = reader.bytes(reader.uint32())
    const body =
      hasValue === hasJoinedValue
        ? encodeDataSections({ heads: before, joined: value })
        : Buffer.concat([before, hasValue === 1 ? value : noBytes, reader.bytes(reader.remaining)])
    if (body === undefined) return undefined
    const native = packedMessage(exchange, key, properties, [body], { ...factsOf(record), format })
    // The value that Kafka's readers see decides.
    return as091(native).body.equals(value) ? withHeaders(native, offset) : undefined
  } catch {
    return undefined
  }
}

const factsOf = ({ timestampMs }: RecordCursor) => ({
  persistent: true,
  priority: -1,
  expirationMs: -1,
  publishedAtMs: timestampMs
})

export const streamWriter = (): StreamWriter => {
  const writer = new MessageWriter(streamHeaders)
  return {
    append: (builder, message, arrivedAtMs) => {
      const converted = as091(message)
      if (converted === message) return writer.append(builder, message, arrivedAtMs)
      const { body, properties, routingKey } = converted
      const native = { name: nativeHeader, value: encodeNative(message, body) }
      const headers = encodeHeaders([amqpHeader(converted), ...toHeaders(readProperties(properties)), native])
      builder.appendRange(arrivedAtMs, routingKey, body, 0, body.length, headers)
    },
    forget: () => writer.forget()
  }
}

const foreignProperties = (record: RecordCursor): Properties => ({ ...fromHeaders(record.headers()), deliveryMode: 2 })

/** Kafka clients that copy records may mangle `emq-amqp`. Such a record counts as theirs, and must not stop the stream's consumers. */
const publishedByAmqp = (record: RecordCursor): { readonly exchange: string; readonly properties: Properties } | undefined => {
  const [first] = record.headers()
  try {
    const known = first && decodeAmqpHeader(first)
    if (known === undefined || Buffer.byteLength(known.exchange) > 255) return undefined
    return { exchange: known.exchange, properties: readProperties(known.properties) }
  } catch (error) {
    if (error instanceof BytesError) return undefined
    throw error
  }
}

const passes = ({ matchesUnfiltered, values }: StreamFilter, headers: FieldTable | undefined): boolean => {
  const value = headers?.get("x-stream-filter-value")
  return value === undefined ? matchesUnfiltered : values.has(String(value.value))
}

/** What a consumer of the stream gets: the message with its offset in the header `x-stream-offset`; undefined where it does not want it. */
export const streamMessageAt = (record: RecordCursor, filter?: StreamFilter): AmqpMessage | undefined => {
  const known = publishedByAmqp(record)
  const properties = known?.properties ?? foreignProperties(record)
  if (filter !== undefined && !passes(filter, properties.headers)) return undefined
  const offset = new Map([["x-stream-offset", long(record.offset)]])
  const given = record.key?.toString("utf8") ?? ""
  const key = Buffer.byteLength(given) <= 255 ? given : ""
  const native = known && nativeOf(record, known.exchange, key, offset)
  if (native !== undefined) return native
  const written = writeProperties({ ...properties, headers: new Map([...(properties.headers ?? []), ...offset]) })
  return framedMessage(known?.exchange ?? "", key, written, record.value ?? noBytes, factsOf(record))
}
