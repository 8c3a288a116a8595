/**
 * A stream's message as a record, which clients of other protocols read as it stands: its headers are the vocabulary of
 * `@effectmq/schemas/record/Headers`, and before them `emq-amqp` with everything that AMQP said (`MessageRecord`). What others wrote comes
 * to AMQP clients by the vocabulary.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { type EncodedHeaders, encodeHeaders } from "@effectmq/schemas/record/RecordHeaders"
import { type AmqpMessage, framedMessage } from "../AmqpMessage.js"
import { type Properties, readProperties, writeProperties } from "../codec/ContentHeader.js"
import { type FieldTable, long } from "../codec/FieldTable.js"
import { fromHeaders, toHeaders } from "../internal/PropertyHeaders.js"
import { amqpHeader, decodeAmqpHeader } from "./MessageRecord.js"
import type { StreamFilter } from "./Queue.js"

export const streamHeaders = (message: AmqpMessage): EncodedHeaders =>
  encodeHeaders([amqpHeader(message), ...toHeaders(readProperties(message.properties))])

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
  const headers = new Map(properties.headers).set("x-stream-offset", long(record.offset))
  const key = record.key?.toString("utf8") ?? ""
  return framedMessage(
    known?.exchange ?? "",
    Buffer.byteLength(key) <= 255 ? key : "",
    writeProperties({ ...properties, headers }),
    record.value ?? Buffer.alloc(0),
    { persistent: true, priority: -1, expirationMs: -1, publishedAtMs: record.timestampMs }
  )
}
