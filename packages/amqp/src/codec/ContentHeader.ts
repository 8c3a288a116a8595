/**
 * The content header [AMQP 4.2.6.1]: class 60, weight 0, body size u64, property flags u16, then the properties that the flags name,
 * from the highest bit down.
 *
 * `scan` looks at a header once, when it comes, and finds what the broker needs on its way: no object, no text unless there is one to
 * read. `readProperties` and `writeProperties` are for who wants all of it.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { type FieldTable, readTable, writeShortText, writeTable } from "./FieldTable.js"

export interface Properties {
  readonly contentType?: string | undefined
  readonly contentEncoding?: string | undefined
  readonly headers?: FieldTable | undefined
  readonly deliveryMode?: number | undefined
  readonly priority?: number | undefined
  readonly correlationId?: string | undefined
  readonly replyTo?: string | undefined
  readonly expiration?: string | undefined
  readonly messageId?: string | undefined
  /** Seconds since 1970. */
  readonly timestamp?: number | undefined
  readonly type?: string | undefined
  readonly userId?: string | undefined
  readonly appId?: string | undefined
  readonly clusterId?: string | undefined
  /** The bytes of those that are no UTF-8, such as a binary correlation id: they are written again as they came. */
  readonly bytesByName?: Readonly<Record<string, Buffer>> | undefined
}

/** From the highest flag (bit 15) down. */
const layout = [
  ["contentType", "text"],
  ["contentEncoding", "text"],
  ["headers", "table"],
  ["deliveryMode", "octet"],
  ["priority", "octet"],
  ["correlationId", "text"],
  ["replyTo", "text"],
  ["expiration", "text"],
  ["messageId", "text"],
  ["timestamp", "time"],
  ["type", "text"],
  ["userId", "text"],
  ["appId", "text"],
  ["clusterId", "text"]
] as const

export const flagOf = (property: keyof Properties): number => 0x8000 >> layout.findIndex(([name]) => name === property)

const noProperties: Properties = {}

/**
 * Headers are not decoded when a message is accepted. Those that turn out to be unreadable count as none: by then there is no publisher to
 * refuse, and the message must not stop its queue.
 */
const readHeaders = (reader: ByteReader): FieldTable | undefined => {
  const start = reader.position
  try {
    return readTable(reader)
  } catch (error) {
    if (!(error instanceof BytesError)) throw error
    reader.position = start
    reader.skip(reader.uint32())
    return undefined
  }
}

/** @param bytes flags and values. @throws BytesError */
export const readProperties = (bytes: Buffer): Properties => {
  const reader = new ByteReader(bytes)
  const flags = reader.uint16()
  if (flags === 0) return noProperties
  checkFlags(flags)
  const properties: Record<string, unknown> = {}
  layout.forEach(([name, type], index) => {
    if ((flags & (0x8000 >> index)) === 0) return
    if (type === "text") {
      const start = reader.position + 1
      const value = reader.utf8(reader.uint8())
      properties[name] = value
      if (!value.includes("\ufffd") || Buffer.from(value).equals(bytes.subarray(start, reader.position))) return
      properties["bytesByName"] = { ...(properties as Properties).bytesByName, [name]: bytes.subarray(start, reader.position) }
    } else if (type === "octet") properties[name] = reader.uint8()
    else if (type === "table") properties[name] = readHeaders(reader)
    else properties[name] = Number(BigInt.asUintN(64, reader.bigint64()))
  })
  return properties
}

const writer = new ByteWriter()

/** Flags and values, as a buffer of its own. */
export const writeProperties = (properties: Properties): Buffer => {
  writer.reset(4096)
  writer.uint16(0)
  let flags = 0
  layout.forEach(([name, type], index) => {
    const value = properties[name]
    if (value === undefined) return
    flags |= 0x8000 >> index
    const original = properties.bytesByName?.[name]
    if (original !== undefined && original.toString("utf8") === value) {
      writer.uint8(original.length)
      writer.bytes(original)
    } else if (type === "text") writeShortText(writer, value as string)
    else if (type === "octet") writer.uint8(value as number)
    else if (type === "table") writeTable(writer, value as FieldTable)
    else writer.bigint64(BigInt.asIntN(64, BigInt(value as number)))
  })
  writer.setUint16(0, flags)
  return writer.copy()
}

/** The lowest bit would announce more flags, which no class has; the second lowest is not given. */
const checkFlags = (flags: number): void => {
  if ((flags & 3) !== 0) throw new BytesError(`property flags ${flags} are not known`)
}

const replyToFlag = flagOf("replyTo")
const expirationFlag = flagOf("expiration")
const userIdFlag = flagOf("userId")

/** What the last `scan` found: one object, used again for every header. */
export class ScannedHeader {
  persistent = false
  /** -1: none. */
  priority = -1
  /** Text of the property; undefined: none. */
  expiration: string | undefined = undefined
  userId: string | undefined = undefined
  replyTo: string | undefined = undefined
  hasHeaders = false

  /** Looks at `bytes[start, end)`: flags and values. @throws BytesError */
  scan(bytes: Buffer, start: number, end: number): void {
    this.persistent = false
    this.priority = -1
    this.expiration = undefined
    this.userId = undefined
    this.replyTo = undefined
    this.hasHeaders = false
    if (end - start < 2) throw new BytesError("a content header without flags")
    const flags = ((bytes[start] as number) << 8) | (bytes[start + 1] as number)
    let at = start + 2
    if (flags !== 0) {
      if ((flags & 0x8000) !== 0) at += 1 + (bytes[at] as number)
      if ((flags & 0x4000) !== 0) at += 1 + (bytes[at] as number)
      if ((flags & 0x2000) !== 0) {
        // A length that was read past the end of `bytes` has made `at` NaN.
        if (Number.isNaN(at) || at + 4 > end) throw new BytesError("a content header that ends too early")
        this.hasHeaders = true
        at += 4 + bytes.readUInt32BE(at)
      }
      if ((flags & 0x1000) !== 0) this.persistent = bytes[at++] === 2
      if ((flags & 0x0800) !== 0) this.priority = bytes[at++] as number
      if ((flags & 0x07ff) !== 0) at = this.scanRest(bytes, at, end, flags)
    }
    if (at !== end) throw new BytesError("a content header whose properties do not fill it")
  }

  private scanRest(bytes: Buffer, from: number, end: number, flags: number): number {
    checkFlags(flags)
    let at = from
    for (let flag = 0x0400; flag > 2; flag >>= 1) {
      if ((flags & flag) === 0) continue
      if (flag === 0x0040) {
        at += 8
        continue
      }
      if (at >= end) throw new BytesError("a content header that ends too early")
      const next = at + 1 + (bytes[at] as number)
      if (flag === replyToFlag) this.replyTo = bytes.toString("utf8", at + 1, next)
      else if (flag === expirationFlag) this.expiration = bytes.toString("utf8", at + 1, next)
      else if (flag === userIdFlag) this.userId = bytes.toString("utf8", at + 1, next)
      at = next
    }
    return at
  }
}
