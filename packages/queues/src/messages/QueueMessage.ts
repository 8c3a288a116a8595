/**
 * A message as its publisher sent it: where it was published, and its content as two ranges of the bytes that came.
 *
 * Only its `format` gives the ranges a meaning. What every queue needs of them (persistent, priority, expiration) was read on arrival.
 */
import { noteCopied } from "@effectmq/runtime/memory/allocations"
import type { SourceId } from "@effectmq/eventsource/deduplication/SourceId"
import { messageFormat } from "@effectmq/schemas/record/MessageFormat"

/** Of a framed message: the bytes of its frames before the properties, and behind the body. */
export const frameLeadBytes = 19
export const frameTailBytes = 1

/** Bytes beside its own that a message may keep alive while it waits. */
const strayBytesMax = 1024

export class QueueMessage {
  private compacted: QueueMessage | undefined = undefined
  /** A queue of this broker wrote the history of its deaths: one that a client publishes is not believed. */
  hasDied = false
  /** Set if the broker may publish the message again. A queue that has stored it then recognises the repeat. Consumers never see it. */
  sourceId: SourceId | undefined = undefined
  /** An earlier attempt to publish it has an unknown outcome, so a consumer may have had it. */
  mayBeRepeat = false

  constructor(
    readonly exchange: string,
    readonly routingKey: string,
    readonly bytes: Buffer,
    readonly propertiesStart: number,
    readonly propertiesEnd: number,
    readonly bodyStart: number,
    readonly bodyEnd: number,
    /** `bytes` holds the format's frames around and between both ranges too, so that it can leave by one copy. */
    readonly isFramed: boolean,
    readonly persistent: boolean,
    /** -1: none was given. */
    readonly priority: number,
    /** How long it may wait, ms; -1: no limit was given. */
    readonly expirationMs: number,
    /** Wall-clock ms at which the broker received it. */
    readonly publishedAtMs: number,
    /** One of `messageFormat`. */
    readonly format: number = messageFormat.amqp091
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
  compact(): QueueMessage {
    const size = this.propertiesEnd - this.propertiesStart + this.bodyEnd - this.bodyStart
    if (this.bytes.buffer.byteLength <= size * 2 + strayBytesMax) return this
    if (this.compacted === undefined) noteCopied(size)
    this.compacted ??= this.isFramed ? this.copyFrames() : this.withProperties(this.properties, this.exchange, this.routingKey)
    return this.compacted
  }

  private copyFrames(): QueueMessage {
    const start = this.propertiesStart - frameLeadBytes
    const bytes = Buffer.allocUnsafeSlow(this.bodyEnd + frameTailBytes - start)
    this.bytes.copy(bytes, 0, start)
    return this.movedTo(bytes, -start)
  }

  /** The same message in a copy of its bytes, which lies `distance` further on. */
  movedTo(bytes: Buffer, distance: number): QueueMessage {
    const message = new QueueMessage(
      this.exchange,
      this.routingKey,
      bytes,
      this.propertiesStart + distance,
      this.propertiesEnd + distance,
      this.bodyStart + distance,
      this.bodyEnd + distance,
      this.isFramed,
      this.persistent,
      this.priority,
      this.expirationMs,
      this.publishedAtMs,
      this.format
    )
    message.hasDied = this.hasDied
    message.sourceId = this.sourceId
    message.mayBeRepeat = this.mayBeRepeat
    return message
  }

  /** The same body with other properties, in bytes of its own; `expirationMs` as given, else as it is. */
  withProperties(properties: Buffer, exchange: string, routingKey: string, expirationMs = this.expirationMs): QueueMessage {
    const { format, persistent, priority, publishedAtMs } = this
    const facts = { format, persistent, priority, expirationMs, publishedAtMs }
    const message = packedMessage(exchange, routingKey, properties, [this.body], facts)
    message.hasDied = this.hasDied
    message.sourceId = this.sourceId
    message.mayBeRepeat = this.mayBeRepeat
    return message
  }

  /** For a message that is published anew, and must not be taken for a repeat. */
  withoutSourceId(): QueueMessage {
    if (this.sourceId === undefined) return this
    const message = this.movedTo(this.bytes, 0)
    message.sourceId = undefined
    message.mayBeRepeat = false
    return message
  }
}

export interface MessageFacts {
  readonly persistent: boolean
  readonly priority: number
  readonly expirationMs: number
  readonly publishedAtMs: number
}

/** A message in new bytes: its properties, then the parts of its body. */
export const packedMessage = (
  exchange: string,
  routingKey: string,
  properties: Buffer,
  body: ReadonlyArray<Buffer>,
  { expirationMs, format, persistent, priority, publishedAtMs }: MessageFacts & { readonly format: number }
): QueueMessage => {
  // Not from the pool, which would keep others' bytes alive in its turn.
  const bytes = Buffer.allocUnsafeSlow(body.reduce((size, part) => size + part.length, properties.length))
  const start = properties.copy(bytes)
  let end = start
  for (const part of body) end += part.copy(bytes, end)
  return new QueueMessage(
    exchange,
    routingKey,
    bytes,
    0,
    start,
    start,
    end,
    false,
    persistent,
    priority,
    expirationMs,
    publishedAtMs,
    format
  )
}
