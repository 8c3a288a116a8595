/**
 * Sent batches and the ids of messages in the remoting protocol. A message in a batch, with big-endian numbers:
 *
 *     i32 size | i32 magic | i32 CRC | i32 flag | i32 length, body | i16 length, properties
 */
import { type Message, propertiesBytesMax } from "../core/Message.js"
import { refuse } from "../core/Refusal.js"
import { parseProperties } from "./Properties.js"

/**
 * What a client gives back to name a message. Where Apache RocketMQ has the position in its commit log, the upper half is a flag for the retry
 * topic, 16 bits of partition and the top of the offset. If the highest of the offset's 46 bits is set, the next 10 are a tag of the topic.
 * Apache RocketMQ finds a message by its position alone, so clients need not name the topic.
 */
export interface Locator {
  readonly high: number
  readonly low: number
}

const word = 2 ** 32
const batchMessagesMax = 10_000

const taggedOffsetsEnd = 2 ** 35

export const tagOfTopic = ({ topicId }: { readonly topicId: number }): number => topicId & 0x3ff

/** An offset that needs the bits of the tag goes without it. */
export const locatorOf = (isRetry: boolean, partition: number, offset: number, topicTag?: number): Locator => {
  const tagBits = topicTag === undefined || offset >= taggedOffsetsEnd ? 0 : (1 << 13) | (topicTag << 3)
  return { high: (isRetry ? 1 << 30 : 0) | (partition << 14) | tagBits | Math.floor(offset / word), low: offset % word }
}

export const locatorOfId = (id: number): Locator => ({ high: Math.floor(id / word), low: id % word })

export const parseLocator = (text: string) => {
  const value = /^\d{1,19}$/.test(text) ? BigInt(text) : refuse("invalid", `invalid message offset "${text}"`)
  const isTagged = ((value >> 45n) & 1n) === 1n
  return {
    isRetry: value >> 62n === 1n,
    partition: Number((value >> 46n) & 0xffffn),
    topicTag: isTagged ? Number((value >> 35n) & 0x3ffn) : undefined,
    offset: Number(BigInt.asUintN(isTagged ? 35 : 45, value))
  }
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

/** Of a stored born host: 8 bytes, or 20 for an IPv6 address. */
export const bornHostBytes = (text: string): Buffer => {
  const [, address = "", port = "0"] = /^([\da-f:.]{1,45})(?:%\w{1,16})?:(\d{1,5})$/i.exec(text) ?? []
  if (!address.includes(":") || address.includes(".")) return hostBytes(address, Number(port))
  const [head = [], tail = []] = address.split("::").map((part) => (part === "" ? [] : part.split(":")))
  const groups = [...head, ...Array<string>(Math.max(0, 8 - head.length - tail.length)).fill("0"), ...tail].slice(0, 8)
  const bytes = Buffer.alloc(20)
  for (const [at, group] of groups.entries()) bytes.writeUInt16BE(Number.parseInt(group, 16) & 0xffff, 2 * at)
  bytes.writeUInt32BE(Number(port), 16)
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
  for (let at = 0; at < bytes.length;) {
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
