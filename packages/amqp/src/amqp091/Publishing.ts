/**
 * Puts a message together from its frames [AMQP 4.2.6] and gives it to its exchange.
 *
 * Clients send basic.publish, the content header and the body in one write or in several, with frames of other channels between. Where
 * all three lie in one chunk, as most do, they are taken at once where they lie (`whole`).
 */
import { AmqpMessage, beforeProperties, betweenFrames, framedMessage } from "../messages/AmqpMessage.js"
import { ScannedHeader } from "../codec/ContentHeader.js"
import { frameHeadBytes, FrameType } from "./codec/Frames.js"
import { type PublishHead, PublishReader } from "./codec/PublishReader.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { publish, type PublishingChannel } from "./publish.js"

/** Class, weight, body size. */
const headerBytes = 12

/** What the newest header says: read at once, used before the next comes. */
const header = new ScannedHeader()

/** A message whose frames have not all come. */
interface Partial {
  readonly head: PublishHead
  properties: Buffer | undefined
  bodySize: number
  readonly parts: Array<Buffer>
  received: number
  /** Taken from the memory budget. */
  heldBytes: number
}

/** What keeping a part costs beside its bytes. */
const partOverheadBytes = 256

/** Without the checks of `readUInt32BE`, which are not inlined this deep. The caller has seen that the bytes are there. */
const uint32At = (bytes: Buffer, at: number): number =>
  (((bytes[at] as number) << 24) |
    ((bytes[at + 1] as number) << 16) |
    ((bytes[at + 2] as number) << 8) |
    (bytes[at + 3] as number)) >>>
  0

export class Publishing {
  private readonly reader = new PublishReader()
  private partial: Partial | undefined = undefined

  constructor(private readonly channel: PublishingChannel) {}

  /** True between basic.publish and the end of its body: no method may come then. */
  get isOpen(): boolean {
    return this.partial !== undefined
  }

  /** A frame with basic.publish, whose payload is `bytes[start, end)`. Answers where to go on: behind the whole message if it is there. */
  begin(bytes: Buffer, start: number, end: number, frameMax: number): number {
    const head = this.reader.read(bytes, start, end)
    const next = this.whole(head, bytes, end + 1, frameMax)
    if (next > 0) return next
    this.open(head)
    return end + 1
  }

  /** As `begin`, but takes no further frame. */
  beginApart(bytes: Buffer, start: number, end: number): void {
    this.open(this.reader.read(bytes, start, end))
  }

  private open(head: PublishHead): void {
    this.partial = { head, properties: undefined, bodySize: 0, parts: [], received: 0, heldBytes: 0 }
  }

  /** Forgets the unfinished message. */
  drop(): void {
    this.channel.connection.budget.memory.give(this.partial?.heldBytes ?? 0)
    this.partial = undefined
  }

  /** A small part is copied: it would keep the whole chunk alive. */
  private keep(partial: Partial, part: Buffer): Buffer {
    const chunkBytes = part.buffer.byteLength
    const isCopied = part.length < chunkBytes - partOverheadBytes
    const bytes = (isCopied ? part.length : chunkBytes) + partOverheadBytes
    this.channel.connection.takeMemory(bytes)
    partial.heldBytes += bytes
    if (!isCopied) return part
    const copy = Buffer.allocUnsafeSlow(part.length)
    part.copy(copy)
    return copy
  }

  header(bytes: Buffer, start: number, end: number): void {
    const { partial } = this
    if (partial === undefined || partial.properties !== undefined) {
      throw new AmqpError("unexpectedFrame", "expected method frame, got content header frame instead")
    }
    if (end - start < headerBytes + 2 || bytes.readUInt16BE(start) !== 60) {
      throw new AmqpError("unexpectedFrame", "expected content header for class 60", "basic.publish")
    }
    partial.bodySize = bytes.readUInt32BE(start + 4) * 0x100000000 + bytes.readUInt32BE(start + 8)
    this.checkSize(partial.bodySize)
    partial.properties = this.keep(partial, bytes.subarray(start + headerBytes, end))
    if (partial.bodySize === 0) this.finish(partial)
  }

  body(bytes: Buffer, start: number, end: number): void {
    const { partial } = this
    if (partial?.properties === undefined) {
      throw new AmqpError("unexpectedFrame", "expected method frame, got content body frame instead")
    }
    partial.received += end - start
    if (partial.received > partial.bodySize) {
      throw new AmqpError("frameError", "the body is longer than its header says", "basic.publish")
    }
    const isLast = partial.received === partial.bodySize
    const part = bytes.subarray(start, end)
    partial.parts.push(isLast ? part : this.keep(partial, part))
    if (isLast) this.finish(partial)
  }

  private finish({ head, parts, properties = Buffer.alloc(0) }: Partial): void {
    this.drop()
    header.scan(properties, 0, properties.length)
    const message = framedMessage(head.exchange, head.routingKey, properties, parts, {
      persistent: header.persistent,
      priority: header.priority,
      expirationMs: expirationOf(header.expiration),
      publishedAtMs: this.channel.connection.receivedAtMs
    })
    publish(this.channel, head, message, header)
  }

  /** The message whose header frame begins at `at`, if all of it lies here in one header and one body frame; -1 where it does not. */
  private whole(head: PublishHead, bytes: Buffer, at: number, frameMax: number): number {
    const { id } = this.channel
    const { length } = bytes
    if (at + beforeProperties + 3 > length || bytes[at] !== FrameType.header) return -1
    if ((((bytes[at + 1] as number) << 8) | (bytes[at + 2] as number)) !== id) return -1
    const headerEnd = at + frameHeadBytes + uint32At(bytes, at + 3)
    // The upper half of the body size is 0 for all that fits into one frame.
    if (headerEnd >= length || bytes[headerEnd] !== 0xce || uint32At(bytes, at + 7) !== 60 << 16) return -1
    if (uint32At(bytes, at + 11) !== 0) return -1
    const bodySize = uint32At(bytes, at + 15)
    const bodyStart = headerEnd + betweenFrames
    const bodyEnd = bodyStart + bodySize
    if (bodySize === 0 || bodyEnd >= length || bodySize + betweenFrames > frameMax || headerEnd - at >= frameMax) return -1
    const body = headerEnd + 1
    if (bytes[body] !== FrameType.body || bytes[bodyEnd] !== 0xce || uint32At(bytes, body + 3) !== bodySize) return -1
    if ((((bytes[body + 1] as number) << 8) | (bytes[body + 2] as number)) !== id) return -1
    this.checkSize(bodySize)
    const propertiesStart = at + beforeProperties
    header.scan(bytes, propertiesStart, headerEnd)
    const message = new AmqpMessage(
      head.exchange,
      head.routingKey,
      bytes,
      propertiesStart,
      headerEnd,
      bodyStart,
      bodyEnd,
      true,
      header.persistent,
      header.priority,
      header.expiration === undefined ? -1 : expirationOf(header.expiration),
      this.channel.connection.receivedAtMs
    )
    publish(this.channel, head, message, header)
    return bodyEnd + 1
  }

  private checkSize(bodySize: number): void {
    const { messageSizeMax } = this.channel.connection.context.options
    if (bodySize <= messageSizeMax) return
    throw new AmqpError(
      "preconditionFailed",
      `message size ${bodySize} is larger than configured max size ${messageSizeMax}`,
      "basic.publish"
    )
  }
}

/** Whole milliseconds as text. @throws AmqpError */
export const expirationOf = (expiration: string | undefined): number => {
  if (expiration === undefined) return -1
  const value = Number(expiration)
  if (/^\d+$/.test(expiration) && value <= 315_360_000_000) return value
  throw new AmqpError(
    "preconditionFailed",
    `invalid expiration '${expiration}': not a whole number of milliseconds`,
    "basic.publish"
  )
}
