/**
 * A queue's message as a record: the routing key is its key, the body its value, and everything else one header, `emq-amqp`, so that the
 * properties stay the bytes that came:
 *
 * | version 1                                                               |
 * | ----------------------------------------------------------------------- |
 * | u8 version, u8 flags (1 persistent, 2 it has died, 16 times its format) |
 * | varint priority (-1 none), varlong expiration in ms (-1 none)           |
 * | varint size of the exchange's name, the name, then the properties       |
 *
 * Version 2 begins a `SplitMessage`: the size of the whole body follows the flags, as a varlong.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { BytesError } from "@effectmq/bytes/BytesError"
import { utf8SizeBytes } from "@effectmq/bytes/Utf8"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { ReadHeader, RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { type EncodedHeaders, noHeaders, type RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { QueueMessage } from "../messages/QueueMessage.js"

const version = 1
const splitVersion = 2
const headerName = "emq-amqp"
const persistentFlag = 1
const diedFlag = 2
const formatShift = 4

/** Writes messages into batches; what a publisher says again and again is encoded once. */
export class MessageWriter {
  private last: QueueMessage | undefined
  private headers: EncodedHeaders = noHeaders

  constructor(private readonly headersOf: (message: QueueMessage) => EncodedHeaders = recordHeaders) {}

  append(builder: RecordBatchBuilder, message: QueueMessage, arrivedAtMs: number): void {
    if (this.last === undefined || !isAlike(this.last, message)) {
      this.headers = this.headersOf(message)
      this.last = message
    }
    builder.appendRange(arrivedAtMs, message.routingKey, message.bytes, message.bodyStart, message.bodyEnd, this.headers)
  }

  /** A batch is complete: lets go of the bytes that its last message came in. */
  forget(): void {
    this.last = undefined
    this.headers = noHeaders
  }
}

export const amqpHeader = (message: QueueMessage): RecordHeader => ({ name: headerName, value: encode(message).copy() })

/** Shared, since many publishers give each message an id of its own: then this runs for each. */
const valueWriter = new ByteWriter({ sizeBytes: 1024 })
const headersWriter = new ByteWriter({ sizeBytes: 1024 })
const writerBytesMax = 64 * 1024

export const recordHeaders = (message: QueueMessage, isSplit = false): EncodedHeaders => {
  const { buffer, position } = encode(message, isSplit)
  headersWriter.reset(writerBytesMax)
  headersWriter.varint(1)
  headersWriter.varint(headerName.length)
  headersWriter.utf8(headerName)
  headersWriter.varint(position)
  headersWriter.bytes(buffer, 0, position)
  return headersWriter.copy()
}

const flagsReader = new ByteReader()

const atVersion = ({ bytes, end, valueEnd }: RecordCursor): ByteReader => {
  const reader = flagsReader.reset(bytes, valueEnd, end)
  reader.varint()
  reader.skip(reader.varint())
  reader.varint()
  return reader
}

/** Whether a queue's message was to outlive the process; reads no more of it. @throws BytesError */
export const isPersistentRecord = (record: RecordCursor): boolean => (atVersion(record).uint16() & persistentFlag) !== 0

/** The size of the whole body where the record has only its first part, else 0. @throws BytesError */
export const splitSizeOf = (record: RecordCursor): number => {
  const reader = atVersion(record)
  return reader.uint16() >>> 8 === splitVersion ? reader.varlong() : 0
}

/** Exchange and properties of a record that came by AMQP; undefined for others. @throws BytesError */
export const decodeAmqpHeader = ({
  name,
  value
}: ReadHeader): { readonly exchange: string; readonly properties: Buffer } | undefined => {
  if (name !== headerName || value === undefined) return undefined
  const reader = new ByteReader(value)
  if (reader.uint8() !== version) return undefined
  reader.skip(1)
  reader.varint()
  reader.varlong()
  const exchange = reader.utf8(reader.varint())
  return { exchange, properties: reader.bytes(reader.remaining) }
}

const isAlike = (left: QueueMessage, right: QueueMessage): boolean => {
  const size = left.propertiesEnd - left.propertiesStart
  if (left.exchange !== right.exchange || right.propertiesEnd - right.propertiesStart !== size) return false
  if (left.hasDied !== right.hasDied || left.format !== right.format) return false
  for (let at = 0; at < size; at++) {
    if (left.bytes[left.propertiesStart + at] !== right.bytes[right.propertiesStart + at]) return false
  }
  return left.persistent === right.persistent && left.priority === right.priority && left.expirationMs === right.expirationMs
}

/** Good until the next call. */
const encode = (message: QueueMessage, isSplit = false): ByteWriter => {
  const writer = valueWriter
  writer.reset(writerBytesMax)
  writer.uint8(isSplit ? splitVersion : version)
  writer.uint8((message.persistent ? persistentFlag : 0) | (message.hasDied ? diedFlag : 0) | (message.format << formatShift))
  if (isSplit) writer.varlong(message.bodySize)
  writer.varint(message.priority)
  writer.varlong(message.expirationMs)
  writer.varint(utf8SizeBytes(message.exchange))
  writer.utf8(message.exchange)
  writer.bytes(message.bytes, message.propertiesStart, message.propertiesEnd)
  return writer
}

const noBytes = Buffer.alloc(0)

/** Remembers the text of the bytes that it last read. */
class TextReader {
  private bytes: Buffer = noBytes
  private text = ""

  read(bytes: Buffer, start: number, end: number): string {
    const size = end - start
    const known = this.bytes
    let at = 0
    if (known.length === size) while (at < size && known[at] === bytes[start + at]) at++
    else at = -1
    if (at === size) return this.text
    this.bytes = Buffer.from(bytes.subarray(start, end))
    this.text = bytes.toString("utf8", start, end)
    return this.text
  }
}

export class MessageReader {
  /** As `splitSizeOf`, of the last record. */
  splitSize = 0
  private readonly keys = new TextReader()
  private readonly exchanges = new TextReader()
  private readonly reader = new ByteReader()

  /** The message of the record that the cursor stands on; its bytes are those of the batch. @throws BytesError */
  read(cursor: RecordCursor): QueueMessage {
    const { bytes, valueEnd, end } = cursor
    const reader = this.reader.reset(bytes, valueEnd, end)
    const headerCount = reader.varint()
    const nameSize = reader.varint()
    if (headerCount !== 1 || nameSize !== headerName.length) throw new BytesError("no message of a queue")
    reader.skip(nameSize)
    reader.varint()
    const found = reader.uint8()
    if (found !== version && found !== splitVersion) throw new BytesError(`a queue's message of version ${found}`)
    const flags = reader.uint8()
    this.splitSize = found === splitVersion ? reader.varlong() : 0
    const priority = reader.varint()
    const expirationMs = reader.varlong()
    const exchangeSize = reader.varint()
    const exchangeStart = reader.skip(exchangeSize)
    const message = new QueueMessage(
      this.exchanges.read(bytes, exchangeStart, exchangeStart + exchangeSize),
      this.keys.read(bytes, cursor.keyStart, Math.max(cursor.keyStart, cursor.keyEnd)),
      bytes,
      exchangeStart + exchangeSize,
      end,
      cursor.valueStart,
      valueEnd,
      false,
      (flags & persistentFlag) !== 0,
      priority,
      expirationMs,
      cursor.timestampMs,
      flags >>> formatShift
    )
    message.hasDied = (flags & diedFlag) !== 0
    return message
  }
}
