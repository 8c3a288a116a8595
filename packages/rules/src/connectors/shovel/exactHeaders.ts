/**
 * Reads the properties of messages from another AMQP broker without changing a value, and limits the size of those messages.
 *
 * amqplib rounds 64-bit integers, forgets that a whole number was a float, and replaces bytes that are not UTF-8. It has no option for
 * this or for a message's size, so its method that reads a frame is wrapped. The tests of the shovel fail if a new version renames it.
 */
import { isUtf8 } from "node:buffer"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { AmqpProperties } from "@effectmq/messaging/publisher/BrokerPublisher"
import type { ChannelModel } from "amqplib"

interface FrameReader {
  /** The bytes that were received and not yet decoded. */
  readonly unparsed: { readonly bytes: Buffer }
  readonly frameMax: number
  maxFrameSize: number
  recvFrame(): false | { readonly size?: number; readonly fields?: object }
}

/** RabbitMQ's default limit up to version 3.13. */
export const messageBytesMax = 128 * 1024 * 1024
const frameBytesMax = 1024 * 1024

const headerFrameType = 2
/** Type, channel and size of a frame; then class, weight and body size of a content header [AMQP 4.2.6.1]. */
const [frameHeadBytes, flagsAt] = [7, 19]
const propertyNames =
  "contentType contentEncoding headers deliveryMode priority correlationId replyTo expiration messageId timestamp type userId appId clusterId"
const bytesByFixedProperty: Readonly<Record<string, number>> = { deliveryMode: 1, priority: 1, timestamp: 8 }

const exactly = (value: bigint): number | string => (Number.isSafeInteger(Number(value)) ? Number(value) : String(value))

const readSized = <A>(reader: ByteReader, read: () => A): Array<A> => {
  const items: Array<A> = []
  for (const end = reader.uint32() + reader.position; reader.position < end;) items.push(read())
  return items
}

const readTable = (reader: ByteReader): object =>
  Object.fromEntries(readSized(reader, () => [reader.utf8(reader.uint8()), readField(reader)]))

/** In the form of `AmqpProperties`. amqplib has read the field before, so it is well-formed. */
const readField = (reader: ByteReader): unknown => {
  const letter = String.fromCharCode(reader.uint8())
  switch (letter) {
    case "S":
    case "x": {
      const bytes = Buffer.from(reader.bytes(reader.uint32()))
      return letter === "S" && isUtf8(bytes) ? bytes.toString() : bytes
    }
    case "l":
    case "L": {
      const value = exactly(reader.bigint64())
      return typeof value === "number" ? value : { "!": "long", value }
    }
    case "T":
      return { "!": "timestamp", value: exactly(BigInt.asUintN(64, reader.bigint64())) }
    case "f":
    case "d":
      return { "!": "double", value: letter === "d" ? reader.float64() : reader.buffer.readFloatBE(reader.skip(4)) }
    case "D":
      return { "!": "decimal", value: { places: reader.uint8(), digits: reader.uint32() } }
    case "F": {
      const table = readTable(reader)
      return Object.hasOwn(table, "!") ? { "!": "object", value: table } : table
    }
    case "A":
      return readSized(reader, () => readField(reader))
    case "t":
      return reader.uint8() !== 0
    case "V":
      return null
    default:
      return reader[integerReaders[letter as keyof typeof integerReaders]]()
  }
}

const integerReaders = { b: "int8", B: "uint8", s: "int16", u: "uint16", I: "int32", i: "uint32" } as const

/** The properties that amqplib may have changed: the headers, and texts that are not UTF-8. */
const exactProperties = (frame: Buffer): AmqpProperties => {
  const reader = new ByteReader(frame.subarray(flagsAt))
  const flags = reader.uint16()
  const exact: { headers?: object; bytesByName?: Record<string, Buffer> } = {}
  for (const [at, name] of propertyNames.split(" ").entries()) {
    if ((flags & (0x8000 >> at)) === 0) continue
    if (name === "headers") exact.headers = readTable(reader)
    else if (name in bytesByFixedProperty) reader.skip(bytesByFixedProperty[name])
    else {
      const bytes = Buffer.from(reader.bytes(reader.uint8()))
      if (!isUtf8(bytes)) exact.bytesByName = { ...exact.bytesByName, [name]: bytes }
    }
  }
  return exact
}

/** A message or a frame that is too large ends the connection with an error. */
export const readExactHeaders = (model: ChannelModel): void => {
  const connection = model.connection as unknown as FrameReader
  const receive = connection.recvFrame.bind(connection)
  connection.maxFrameSize = Math.max(connection.frameMax, frameBytesMax)
  connection.recvFrame = () => {
    const rest = connection.unparsed.bytes
    // Without a whole frame, amqplib reads more bytes and calls this method again.
    const isWholeHeader =
      rest.length > frameHeadBytes && rest[0] === headerFrameType && rest.length > frameHeadBytes + rest.readUInt32BE(3)
    const frame = receive()
    if (frame === false || !isWholeHeader) return frame
    if ((frame.size ?? 0) > messageBytesMax) {
      throw new Error(`the other broker sends a message of ${frame.size} bytes, and the limit is ${messageBytesMax}`)
    }
    return { ...frame, fields: { ...frame.fields, ...exactProperties(rest) } }
  }
}
