/**
 * A message as its publisher sent it: where it was published, and its content as ranges of the bytes that came.
 *
 * Properties are kept as they came and looked into where somebody asks; what every queue needs of them (persistent, priority,
 * expiration) was read on arrival. Most messages come as one header frame and one body frame that follow each other: then they leave
 * the same way, by one copy (`isFramed`):
 *
 *     frame header 7 | class 2 | weight 2 | body size 8 | properties | 0xCE | frame header 7 | body | 0xCE
 *                                                        ^ propertiesStart, -End              ^ bodyStart, -End
 */

/** From the beginning of the frame of a content header to its properties. */
export const beforeProperties = 19
/** Between the properties and the body of a framed message: the end of one frame and the beginning of the next. */
export const betweenFrames = 8
/** An empty body has no frame. */
export const frameEnd = 0xce

/** Bytes beside its own that a message may keep alive while it waits. */
const strayBytesMax = 1024

export class AmqpMessage {
  private compacted: AmqpMessage | undefined = undefined
  /** A queue of this broker wrote its `x-death`: what a client publishes under that name is not believed. */
  hasDied = false

  constructor(
    readonly exchange: string,
    readonly routingKey: string,
    readonly bytes: Buffer,
    /** Property flags and values [AMQP 4.2.6.1]. */
    readonly propertiesStart: number,
    readonly propertiesEnd: number,
    readonly bodyStart: number,
    readonly bodyEnd: number,
    /** `bytes` holds the frames around both ranges too, as the picture above has them. */
    readonly isFramed: boolean,
    /** Delivery mode 2. */
    readonly persistent: boolean,
    /** -1: none was given. */
    readonly priority: number,
    /** The property `expiration`, ms; -1: none. */
    readonly expirationMs: number,
    /** Wall-clock ms at which the broker received it. */
    readonly publishedAtMs: number
  ) {}

  get bodySize(): number {
    return this.bodyEnd - this.bodyStart
  }

  /** About what it costs to keep. */
  get sizeBytes(): number {
    return (
      this.propertiesEnd - this.propertiesStart + this.bodyEnd - this.bodyStart + this.exchange.length + this.routingKey.length
    )
  }

  get properties(): Buffer {
    return this.bytes.subarray(this.propertiesStart, this.propertiesEnd)
  }

  get body(): Buffer {
    return this.bytes.subarray(this.bodyStart, this.bodyEnd)
  }

  /** With bytes of its own where it would keep alive many more than its own. All who keep it share them. */
  compact(): AmqpMessage {
    const size = this.propertiesEnd - this.propertiesStart + this.bodyEnd - this.bodyStart
    if (this.bytes.buffer.byteLength <= size * 2 + strayBytesMax) return this
    this.compacted ??= this.withProperties(this.properties, this.exchange, this.routingKey)
    return this.compacted
  }

  /** The same body with other properties, in frames of its own; `expirationMs` as given, else as it is. */
  withProperties(properties: Buffer, exchange: string, routingKey: string, expirationMs = this.expirationMs): AmqpMessage {
    const message = framedMessage(exchange, routingKey, properties, this.body, {
      persistent: this.persistent,
      priority: this.priority,
      expirationMs,
      publishedAtMs: this.publishedAtMs
    })
    message.hasDied = this.hasDied
    return message
  }
}

export interface MessageFacts {
  readonly persistent: boolean
  readonly priority: number
  readonly expirationMs: number
  readonly publishedAtMs: number
}

/** A message in new bytes, framed. The channel numbers in the frames are 0. */
export const framedMessage = (
  exchange: string,
  routingKey: string,
  properties: Buffer,
  body: Buffer | ReadonlyArray<Buffer>,
  facts: MessageFacts
): AmqpMessage => {
  const propertiesEnd = beforeProperties + properties.length
  const bodyStart = propertiesEnd + betweenFrames
  const parts = Buffer.isBuffer(body) ? [body] : body
  let bodySize = 0
  for (const part of parts) bodySize += part.length
  // Not from the pool, which would keep others' bytes alive in its turn.
  const bytes = Buffer.allocUnsafeSlow(bodyStart + bodySize + 1)
  bytes[0] = 2
  bytes.writeUInt16BE(0, 1)
  bytes.writeUInt32BE(12 + properties.length, 3)
  bytes.writeUInt32BE(60 << 16, 7)
  bytes.writeUInt32BE(0, 11)
  bytes.writeUInt32BE(bodySize, 15)
  properties.copy(bytes, beforeProperties)
  bytes[propertiesEnd] = frameEnd
  bytes[propertiesEnd + 1] = 3
  bytes.writeUInt16BE(0, propertiesEnd + 2)
  bytes.writeUInt32BE(bodySize, propertiesEnd + 4)
  let at = bodyStart
  for (const part of parts) at += part.copy(bytes, at)
  bytes[bodyStart + bodySize] = frameEnd
  const { persistent, priority, expirationMs, publishedAtMs } = facts
  return new AmqpMessage(
    exchange,
    routingKey,
    bytes,
    beforeProperties,
    propertiesEnd,
    bodyStart,
    bodyStart + bodySize,
    true,
    persistent,
    priority,
    expirationMs,
    publishedAtMs
  )
}
