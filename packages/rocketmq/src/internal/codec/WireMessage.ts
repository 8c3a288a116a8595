/**
 * Messages in the bodies of the remoting protocol. All numbers are big endian.
 *
 * In a batch that is sent:
 *
 *     i32 size | i32 magic | i32 CRC | i32 flag | i32 length, body | i16 length, properties
 *
 * As it is delivered, which is how Apache RocketMQ stores it:
 *
 *     i32 size | i32 magic | i32 CRC of the body | i32 queue | i32 flag | i64 queue offset | i64 locator | i32 system flag | i64 born time
 *     | born host | i64 store time | store host | i32 retries | i64 prepared offset | i32 length, body | i8 length, topic | i16 length, properties
 *
 * A host is an IPv4 address and an i32 port. With the second magic number the topic's length is an i16.
 */
import * as zlib from "node:zlib"
import { type Message, propertiesBytesMax } from "../core/Message.js"
import { refuse } from "../core/Refusal.js"
import { formatProperties, parseProperties } from "./Properties.js"

/**
 * What a client gives back to name a message. Where Apache RocketMQ has the position in its commit log, the upper half is a flag for the retry
 * topic, 16 bits of partition and the top of the offset.
 */
export interface Locator {
  readonly high: number
  readonly low: number
}

export interface Delivered {
  readonly message: Message
  readonly partition: number
  readonly offset: number
  readonly storedMs: number
  readonly locator: Locator
}

const word = 2 ** 32
const [shortTopicMagic, longTopicMagic] = [0xdaa320a7, 0xdaa320ab]
const fixedBytes = 88
const batchMessagesMax = 10_000

export const locatorOf = (isRetry: boolean, partition: number, offset: number): Locator => ({
  high: (isRetry ? 1 << 30 : 0) | (partition << 14) | Math.floor(offset / word),
  low: offset % word
})

export const locatorOfId = (id: number): Locator => ({ high: Math.floor(id / word), low: id % word })

export const parseLocator = (text: string) => {
  const value = /^\d{1,19}$/.test(text) ? BigInt(text) : refuse("invalid", `invalid message offset "${text}"`)
  return { isRetry: value >> 62n === 1n, partition: Number((value >> 46n) & 0xffffn), offset: Number(value & (2n ** 46n - 1n)) }
}

/** The eight bytes of a host; of an address that is not IPv4, only the port. */
export const hostBytes = (address: string | undefined, port: number): Buffer => {
  const bytes = Buffer.alloc(8)
  bytes.set(
    /(\d+)\.(\d+)\.(\d+)\.(\d+)$/
      .exec(address ?? "")
      ?.slice(1)
      .map(Number) ?? []
  )
  bytes.writeUInt32BE(port, 4)
  return bytes
}

const idBytes = Buffer.alloc(16)

/** What clients call the offset message id. */
export const locatorId = (host: Buffer, { high, low }: Locator): string => {
  idBytes.set(host)
  idBytes.writeUInt32BE(high, 8)
  idBytes.writeUInt32BE(low, 12)
  return idBytes.toString("hex").toUpperCase()
}

export const decodeBatch = (bytes: Buffer, bornMs: number): Array<Message> => {
  const messages: Array<Message> = []
  const within = (end: number) => (end <= bytes.length ? end : refuse("message", "a message ends outside of its batch"))
  for (let at = 0; at < bytes.length; ) {
    if (messages.length >= batchMessagesMax) refuse("message", `a batch has at most ${batchMessagesMax} messages`)
    const bodyStart = within(at + 20)
    const bodyEnd = bodyStart + bytes.readUInt32BE(at + 16)
    const end = within(within(bodyEnd + 2) + bytes.readUInt16BE(bodyEnd))
    if (end - bodyEnd - 2 > propertiesBytesMax) refuse("message", `the properties have more than ${propertiesBytesMax} bytes`)
    const properties = parseProperties(bytes.toString("utf8", bodyEnd + 2, end))
    messages.push({ body: bytes.subarray(bodyStart, bodyEnd), properties, flag: bytes.readInt32BE(at + 12), bornMs, retries: 0 })
    at = end
  }
  return messages
}

const writeLong = (bytes: Buffer, at: number, value: number): void => {
  bytes.writeUInt32BE(Math.floor(Math.max(0, value) / word) >>> 0, at)
  bytes.writeUInt32BE(Math.max(0, value) % word, at + 4)
}

/** Node has it from 20.15 on. Clients do not check it unless they are told to. */
const crc32 = (zlib as Partial<typeof zlib>).crc32 ?? (() => 0)

export const encodeMessages = (topic: string, storeHost: Buffer, all: ReadonlyArray<Delivered>): Buffer => {
  const topicLengthBytes = topic.length > 127 ? 2 : 1
  const texts = all.map(({ message }) => formatProperties(message.properties, propertiesBytesMax))
  const sizes = all.map(
    ({ message }, index) =>
      fixedBytes + message.body.length + topicLengthBytes + topic.length + 2 + Buffer.byteLength(texts[index] as string)
  )
  const bytes = Buffer.allocUnsafe(sizes.reduce((sum, size) => sum + size, 0))
  let at = 0
  all.forEach(({ locator, message, offset, partition, storedMs }, index) => {
    const { body, bornMs, flag, retries } = message
    bytes.writeUInt32BE(sizes[index] as number, at)
    bytes.writeUInt32BE(topicLengthBytes === 1 ? shortTopicMagic : longTopicMagic, at + 4)
    bytes.writeUInt32BE(crc32(body) & 0x7fffffff, at + 8)
    bytes.writeUInt32BE(partition, at + 12)
    bytes.writeInt32BE(flag, at + 16)
    writeLong(bytes, at + 20, offset)
    bytes.writeUInt32BE(locator.high, at + 28)
    bytes.writeUInt32BE(locator.low, at + 32)
    bytes.writeUInt32BE(0, at + 36)
    writeLong(bytes, at + 40, bornMs)
    writeLong(bytes, at + 48, 0)
    writeLong(bytes, at + 56, storedMs)
    bytes.set(storeHost, at + 64)
    bytes.writeInt32BE(retries, at + 72)
    writeLong(bytes, at + 76, 0)
    bytes.writeUInt32BE(body.length, at + 84)
    bytes.set(body, at + fixedBytes)
    at = bytes.writeUIntBE(topic.length, at + fixedBytes + body.length, topicLengthBytes)
    at += bytes.write(topic, at, "latin1")
    const propertiesBytes = bytes.write(texts[index] as string, at + 2)
    at = bytes.writeUInt16BE(propertiesBytes, at) + propertiesBytes
  })
  return bytes
}
