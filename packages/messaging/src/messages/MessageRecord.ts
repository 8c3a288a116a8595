/**
 * A message as a record and back: key = topic (or a key of the caller's), value = payload, the rest as headers of the
 * vocabulary in `@effectmq/schemas/record/Headers`.
 */
import { sourceIdBytes } from "@effectmq/eventsource/deduplication/SourceId"
import { headerName, originalPrefix, userHeaderFromStored } from "@effectmq/schemas/record/Headers"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { type EncodedHeaders, encodeHeaders, type RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { type Destinations, parseDestinations } from "./Destinations.js"
import { parseChoices, textOfChoices } from "./SharedChoices.js"
import { Message, type MessageProperties, type QoS } from "./Message.js"
import { copiedHeader, headersOfProperties, mqttHeaders } from "./MessageHeaders.js"

const qosHeaders: ReadonlyArray<RecordHeader> = ["0", "1", "2"].map((value) => ({ name: headerName.qos, value }))
const retainHeader: RecordHeader = { name: headerName.retain, value: "1" }

/** Of a message that has no properties, expiry or origin: the headers of the last one, which its successor mostly shares. */
const noMore: ReadonlyArray<RecordHeader> = []
const plain = {
  publisher: "",
  qos: 0 as QoS,
  retain: false,
  shared: undefined as Message["shared"],
  more: noMore,
  headers: encodeHeaders([])
}

const plainHeaders = (message: Message, more: ReadonlyArray<RecordHeader>): EncodedHeaders => {
  const { publisher, qos, retain, shared } = message
  if (
    plain.publisher !== publisher ||
    plain.qos !== qos ||
    plain.retain !== retain ||
    plain.shared !== shared ||
    plain.more !== more
  ) {
    plain.headers = encodeHeaders([...headersOf(message, false), ...more])
    plain.publisher = publisher
    plain.qos = qos
    plain.retain = retain
    plain.shared = shared
    plain.more = more
  }
  return plain.headers
}

const isPlain = ({ publisher, expiresAtMs, origin, properties }: Message): boolean =>
  publisher !== "" && expiresAtMs === 0 && origin === undefined && properties === undefined

/** How many headers a plain message has if its topic is the key. */
const plainHeaderCount = ({ destinations, retain, shared }: Message): number =>
  2 + (retain ? 1 : 0) + (shared === undefined ? 0 : 1) + (destinations === undefined ? 0 : 1)

const loggedHeaders = (properties: MessageProperties): ReadonlyArray<RecordHeader> => {
  const headers = mqttHeaders(properties)
  for (const { name, value } of properties.originalHeaders ?? noMore) headers.push({ name: originalPrefix + name, value })
  for (const value of properties.earlierTopics ?? []) headers.push({ name: headerName.earlierTopic, value })
  return headers
}

const headersOf = (message: Message, topicApart: boolean, ofProperties = loggedHeaders): ReadonlyArray<RecordHeader> => {
  const headers = [qosHeaders[message.qos] as RecordHeader]
  if (message.retain) headers.push(retainHeader)
  if (message.publisher !== "") headers.push({ name: headerName.publisher, value: message.publisher })
  if (message.expiresAtMs !== 0) headers.push({ name: headerName.expiry, value: String(message.expiresAtMs) })
  if (message.origin !== undefined) headers.push({ name: headerName.origin, value: message.origin })
  if (message.shared !== undefined) headers.push({ name: headerName.shared, value: textOfChoices(message.shared) })
  if (topicApart) headers.push({ name: headerName.topic, value: message.topic })
  const { properties } = message
  return properties === undefined ? headers : headers.concat(ofProperties(properties))
}

/** Adds the message as a record of a bound topic, which clients read as it stands. */
export const appendForClients = (builder: RecordBatchBuilder, message: Message): void => {
  const headers = isPlain(message) ? plainHeaders(message, noMore) : headersOf(message, false, headersOfProperties)
  builder.appendRange(message.publishedAtMs, message.topic, message.bytes, message.payloadStart, message.payloadEnd, headers)
}

/** Whether the message's record holds its source id. A QoS 2 message gets its id from its origin instead. */
export const storesSourceId = ({ qos, sourceId }: Message): boolean => sourceId !== undefined && qos < 2

const sourceHeaderOf = ({ sourceId = "" }: Message): RecordHeader => ({
  name: headerName.source,
  value: Buffer.from(sourceId, "latin1")
})

/** Adds the message as a record. With a `key` of the caller's the topic goes into a header; `more` are headers of the caller's. */
export const appendMessage = (
  builder: RecordBatchBuilder,
  message: Message,
  key?: string,
  timestampMs?: number,
  more: ReadonlyArray<RecordHeader> = noMore
): void => {
  const further = storesSourceId(message) ? [...more, sourceHeaderOf(message)] : more
  builder.appendRange(
    timestampMs ?? message.publishedAtMs,
    key ?? message.topic,
    message.bytes,
    message.payloadStart,
    message.payloadEnd,
    key === undefined && isPlain(message)
      ? plainHeaders(message, further)
      : [...headersOf(message, key !== undefined), ...further]
  )
}

const receivedOrigin = "n:"
const received: ReadonlyArray<RecordHeader> = [{ name: headerName.origin, value: receivedOrigin }]

/** Adds a message that another node has passed on, so that the log says so. */
export const appendReceived = (builder: RecordBatchBuilder, message: Message): void =>
  appendMessage(builder, message, undefined, undefined, message.origin === undefined ? received : noMore)

/** Whether another node has passed on a message of the log: it goes no further. */
export const wasReceived = ({ origin }: Message): boolean => origin?.startsWith(receivedOrigin) === true

/** False only if no message of the batch has an origin. That is much quicker to see than to decode them. */
export const mayHaveOrigins = (batch: Uint8Array): boolean => new RecordCursor(batch).bytes.includes(headerName.origin)

/** Adds a record without a value: compaction forgets the key. */
export const appendRemoval = (builder: RecordBatchBuilder, key: string, timestampMs = 0): void => {
  builder.append(timestampMs, key, undefined)
}

/** A record's key as the topic it names. */
export const keyToTopic = (key: Uint8Array): string => Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString("utf8")

/**
 * Reads the messages of one batch, in order; payloads are ranges of `batch`. `wants` passes over records by key before they
 * are decoded; `removed` is told the keys of records without a value, and when they were removed. With `range`, only the records from
 * its `start` up to its `end` are decoded.
 */
export const readMessages = (
  batch: Uint8Array,
  wants: ((key: string) => boolean) | undefined,
  visit: (message: Message, offset: number, key: string) => void,
  removed?: (key: string, atMs: number) => void,
  range?: { readonly start: number; readonly end: number }
): void => {
  const cursor = new RecordCursor(batch)
  const { bytes } = cursor
  // Records come in runs of one topic or publisher: key and headers are decoded once for each run.
  const [keys, headers] = [new LastRange(bytes), new LastRange(bytes)]
  let key = ""
  let last: Message | undefined
  while (cursor.next()) {
    if (range !== undefined && cursor.offset < range.start) continue
    if (range !== undefined && cursor.offset >= range.end) return
    const keyEnd = Math.max(cursor.keyStart, cursor.keyEnd)
    if (!keys.repeats(cursor.keyStart, keyEnd)) key = bytes.toString("utf8", cursor.keyStart, keyEnd)
    if (wants !== undefined && !wants(key)) continue
    if (cursor.valueEnd < cursor.valueStart) {
      removed?.(key, cursor.timestampMs)
      continue
    }
    const isSame = headers.repeats(cursor.valueEnd, cursor.end)
    const alike =
      isSame && last !== undefined && isPlain(last) && cursor.headerCount === plainHeaderCount(last) ? last : undefined
    last = alike === undefined ? messageAt(cursor, key) : plainAt(cursor, key, alike)
    visit(last, cursor.offset, key)
  }
}

class LastRange {
  private start = 0
  private length = -1

  constructor(private readonly bytes: Buffer) {}

  /** Whether the range has the same bytes as that of the call before. */
  repeats(start: number, end: number): boolean {
    const { bytes, length, start: before } = this
    this.start = start
    this.length = end - start
    if (length !== end - start) return false
    for (let at = length - 1; at >= 0; at--) if (bytes[start + at] !== bytes[before + at]) return false
    return true
  }
}

const plainAt = (
  { bytes, timestampMs, valueEnd, valueStart }: RecordCursor,
  topic: string,
  { destinations, publisher, qos, retain, shared }: Message
): Message => {
  const message = new Message(topic, bytes, valueStart, valueEnd, qos, retain, undefined, timestampMs, 0, publisher, undefined)
  message.shared = shared
  message.destinations = destinations
  return message
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** The message of the record that the cursor stands on. Its payload is a range of the batch. */
export const messageAt = (cursor: RecordCursor, key: string, headers = cursor.headers()): Message => {
  let topic = key
  let qos: QoS = 0
  let retain = false
  let expiresAtMs = 0
  let publisher = ""
  let origin: string | undefined
  let sourceId: string | undefined
  let shared: Message["shared"]
  let destinations: Destinations | undefined
  const properties: Mutable<MessageProperties> = {}
  let hasProperties = false
  let userProperties: Array<readonly [string, string]> | undefined
  let originalHeaders: Array<RecordHeader> | undefined
  for (const { name, value } of headers) {
    switch (name) {
      case headerName.qos:
        qos = (((value?.[0] ?? 0x30) - 0x30) % 3) as QoS
        continue
      case headerName.retain:
        retain = true
        continue
      case headerName.publisher:
        publisher = value?.toString("utf8") ?? ""
        continue
      case headerName.expiry:
        expiresAtMs = Number(value?.toString("latin1") ?? 0)
        continue
      case headerName.origin:
        origin = value?.toString("utf8")
        continue
      case headerName.source:
        sourceId = value?.length === sourceIdBytes ? value.toString("latin1") : undefined
        continue
      case headerName.shared:
        shared = parseChoices(value?.toString("utf8") ?? "{}")
        continue
      case headerName.destinations:
        destinations = parseDestinations(value?.toString("latin1") ?? "")
        continue
      case headerName.topic:
        topic = value?.toString("utf8") ?? key
        continue
      case headerName.earlierTopic:
        properties.earlierTopics = [...(properties.earlierTopics ?? []), value?.toString("utf8") ?? ""]
        break
      case headerName.payloadFormat:
        properties.payloadFormat = 1
        break
      case headerName.contentType:
        properties.contentType = value?.toString("utf8")
        break
      case headerName.replyTo:
        properties.responseTopic = value?.toString("utf8")
        break
      case headerName.correlationId:
        properties.correlationData = value
        break
      default: {
        if (name.startsWith(originalPrefix)) {
          originalHeaders ??= []
          originalHeaders.push(copiedHeader(name.slice(originalPrefix.length), value))
          break
        }
        const userName = userHeaderFromStored(name)
        if (userName === undefined) continue
        userProperties ??= []
        userProperties.push([userName, value?.toString("utf8") ?? ""])
      }
    }
    hasProperties = true
  }
  if (userProperties !== undefined) properties.userProperties = userProperties
  if (originalHeaders !== undefined) properties.originalHeaders = originalHeaders
  const message = new Message(
    topic,
    cursor.bytes,
    cursor.valueStart,
    cursor.valueEnd,
    qos,
    retain,
    hasProperties ? properties : undefined,
    cursor.timestampMs,
    expiresAtMs,
    publisher,
    origin
  )
  message.sourceId = sourceId
  message.shared = shared
  message.destinations = destinations
  return message
}
