/**
 * Writes records as the remoting protocol delivers messages, which is how Apache RocketMQ stores them. All numbers are big endian.
 *
 *     i32 size | i32 magic | i32 CRC of the body | i32 queue | i32 flag | i64 queue offset | i64 locator | i32 system flag | i64 born time
 *     | born host | i64 store time | store host | i32 retries | i64 prepared offset | i32 length, body | i8 length, topic | i16 length, properties
 *
 * A host is an IPv4 address and an i32 port; a system flag marks a born host with an IPv6 address. With the second magic number the topic's length is an i16.
 *
 * It runs for every message, so it copies bytes and makes no strings. The result is that of `fromRecord` and the region, which a test checks.
 */
import * as zlib from "node:zlib"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import { putInt32 } from "@effectmq/bytes/putInt32"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { bornMsOf, flagOf, idOf, propertiesBytesMax, retriesOf } from "../core/Message.js"
import { regionName } from "../core/names.js"
import { formatProperties, parseProperties } from "./Properties.js"
import { bornHostBytes, type Locator } from "./WireMessage.js"

export interface DeliveryPlace {
  /** As the client names it. */
  readonly topic: string
  readonly topicId: number
  readonly partition: number
  readonly storeHost: Buffer
}

const word = 2 ** 32
const [shortTopicMagic, longTopicMagic] = [0xdaa320a7, 0xdaa320ab]
const fixedBytes = 88
/** For the lengths of the topic and the properties, an IPv6 host, and the properties `KEYS`, `UNIQ_KEY` and `MSG_REGION`. */
const extraBytes = 128
const bornHostIpv6Flag = 0x10
const [afterName, afterValue] = [1, 2]

const [brokerPrefix, userPrefix, messageId] = [Buffer.from("emq-"), Buffer.from("user."), Buffer.from("message-id")]
const [born, flag, retries] = [Buffer.from("emq-born"), Buffer.from("emq-flag"), Buffer.from("emq-retries")]
const [bornHostName, region] = [Buffer.from("emq-born-host"), Buffer.from(`MSG_REGION\u0001${regionName}\u0002`)]
const [uniqueKey, keys] = [Buffer.from("UNIQ_KEY"), Buffer.from("KEYS")]

/** Node has it from 20.15 on. Clients do not check it unless they are told to. */
const crc32 = (zlib as Partial<typeof zlib>).crc32 ?? (() => 0)

const begins = (bytes: Buffer, start: number, end: number, prefix: Buffer): boolean => {
  if (end - start < prefix.length) return false
  for (let at = 0; at < prefix.length; at++) if (bytes[start + at] !== prefix[at]) return false
  return true
}

const equals = (bytes: Buffer, start: number, end: number, name: Buffer): boolean =>
  end - start === name.length && begins(bytes, start, end, name)

/** Copies a name or a value, and the mark behind it. Answers the position behind that, or -1 if the text has such a mark. */
const putText = (target: Buffer, at: number, bytes: Buffer, start: number, end: number, mark: number): number => {
  if (at < 0) return -1
  let to = at
  for (let from = start; from < end; from++) {
    const byte = bytes[from] as number
    if (byte === afterName || byte === afterValue) return -1
    target[to++] = byte
  }
  target[to] = mark
  return to + 1
}

const putLong = (target: Buffer, at: number, value: number): void => {
  const positive = Math.max(0, value)
  putInt32(target, at, positive / word)
  putInt32(target, at + 4, positive)
}

/** Most born times are plain digits. */
const bornMsIn = (bytes: Buffer, start: number, end: number): number => {
  let value = 0
  for (let at = start; at < end; at++) {
    const digit = (bytes[at] as number) - 48
    if (digit < 0 || digit > 9 || at - start >= 15) return bornMsOf(bytes.toString("utf8", start, end))
    value = value * 10 + digit
  }
  return value
}

const reader = new ByteReader()
const nothing = Buffer.alloc(0)

const noHost = Buffer.alloc(8)

/** Neighbouring records mostly come from one client. */
let lastHost: { readonly text: Buffer; readonly bytes: Buffer } = { text: nothing, bytes: noHost }

const bornHostIn = (bytes: Buffer, start: number, end: number): Buffer => {
  if (end - start > 80) return noHost
  if (!equals(bytes, start, end, lastHost.text))
    lastHost = { text: Buffer.from(bytes.subarray(start, end)), bytes: bornHostBytes(bytes.toString("latin1", start, end)) }
  return lastHost.bytes
}

const out = new ByteWriter()
const keptBytesMax = 256 * 1024

/** All writers share one buffer: the next one overwrites what this one wrote. */
export class DeliveryWriter {
  count = 0
  /** Of the record that is being written. */
  private bornHost: Buffer = noHost

  constructor(private readonly place: DeliveryPlace) {
    out.reset(keptBytesMax)
  }

  get sizeBytes(): number {
    return out.position
  }

  /** Appends the record that the cursor stands on. */
  write(record: RecordCursor, locator: Locator): void {
    const { place } = this
    const { partition, storeHost, topic } = place
    const start = out.ensure(fixedBytes + topic.length + record.end - record.start + extraBytes)
    const target = out.buffer
    const body = record.value ?? nothing
    const isLongTopic = topic.length > 127
    putInt32(target, start + 4, isLongTopic ? longTopicMagic : shortTopicMagic)
    putInt32(target, start + 8, crc32(body) & 0x7fffffff)
    putInt32(target, start + 12, partition)
    putInt32(target, start + 16, 0)
    putLong(target, start + 20, record.offset)
    putInt32(target, start + 28, locator.high)
    putInt32(target, start + 32, locator.low)
    putInt32(target, start + 36, 0)
    putLong(target, start + 40, record.timestampMs)
    putLong(target, start + 56, record.timestampMs)
    copyBytes(target, start + 64, storeHost, 0, 8)
    putInt32(target, start + 72, 0)
    putLong(target, start + 76, 0)
    putInt32(target, start + 84, body.length)
    target.set(body, start + fixedBytes)
    let at = start + fixedBytes + body.length
    if (isLongTopic) target[at++] = topic.length >>> 8
    target[at++] = topic.length
    for (let index = 0; index < topic.length; index++) target[at++] = topic.charCodeAt(index)
    let end = this.putProperties(record, start, at + 2)
    if (end - at - 2 > propertiesBytesMax) {
      const properties = parseProperties(target.toString("utf8", at + 2, end))
      end = at + 2 + target.write(formatProperties(properties, propertiesBytesMax), at + 2, propertiesBytesMax)
    }
    if (end - at - 2 + region.length <= propertiesBytesMax) {
      copyBytes(target, end, region, 0, region.length)
      end += region.length
    }
    target.writeUInt16BE(end - at - 2, at)
    const { bornHost } = this
    if (bornHost.length > noHost.length) {
      target.copyWithin(start + 48 + bornHost.length, start + 56, end)
      end += bornHost.length - noHost.length
      putInt32(target, start + 36, bornHostIpv6Flag)
    }
    copyBytes(target, start + 48, bornHost, 0, bornHost.length)
    putInt32(target, start, end - start)
    out.position = end
    this.count++
  }

  /** Lent: it must be written to the connection at once. */
  finish(): Buffer {
    return out.buffer.subarray(0, out.position)
  }

  /** Also fills in the fixed fields that headers hold. Of a repeated name clients take the last value. */
  private putProperties(record: RecordCursor, start: number, from: number): number {
    const { bytes } = record
    const target = out.buffer
    let at = from
    let hasId = false
    this.bornHost = noHost
    reader.reset(bytes, record.headersStart, record.end)
    for (let left = record.headerCount; left > 0; left--) {
      let nameStart = reader.skip(reader.varint())
      const nameEnd = reader.position
      const valueStart = reader.skip(Math.max(0, reader.varint()))
      const valueEnd = reader.position
      if (begins(bytes, nameStart, nameEnd, brokerPrefix)) {
        if (equals(bytes, nameStart, nameEnd, born)) putLong(target, start + 40, bornMsIn(bytes, valueStart, valueEnd))
        else if (equals(bytes, nameStart, nameEnd, bornHostName)) this.bornHost = bornHostIn(bytes, valueStart, valueEnd)
        else if (equals(bytes, nameStart, nameEnd, flag))
          putInt32(target, start + 16, flagOf(bytes.toString("utf8", valueStart, valueEnd)))
        else if (equals(bytes, nameStart, nameEnd, retries))
          putInt32(target, start + 72, retriesOf(bytes.toString("utf8", valueStart, valueEnd)))
        continue
      }
      const isStoredId = equals(bytes, nameStart, nameEnd, messageId)
      if (begins(bytes, nameStart, nameEnd, userPrefix)) nameStart += userPrefix.length
      const nameDone = isStoredId
        ? putText(target, at, uniqueKey, 0, uniqueKey.length, afterName)
        : putText(target, at, bytes, nameStart, nameEnd, afterName)
      const end = putText(target, nameDone, bytes, valueStart, valueEnd, afterValue)
      if (end < 0) continue
      hasId ||= isStoredId || equals(bytes, nameStart, nameEnd, uniqueKey)
      at = end
    }
    reader.reset(nothing)
    if (record.keyEnd >= record.keyStart) {
      const nameDone = putText(target, at, keys, 0, keys.length, afterName)
      at = Math.max(at, putText(target, nameDone, bytes, record.keyStart, record.keyEnd, afterValue))
    }
    if (hasId) return at
    return at + target.write(`UNIQ_KEY\u0001${idOf(this.place.topicId, this.place.partition, record.offset)}\u0002`, at, "latin1")
  }
}
