/**
 * A retained message as memory holds it. A `Message` with its buffer costs twice as much, so one is made only when it is read.
 */
import { Message, type MessageProperties, type QoS } from "../messages/Message.js"
import type { RetainedEntry } from "./RetainedEntry.js"
import { keptBufferBytes, keptPayloadOf, keptPropertiesBytes, keptPropertiesOf } from "../messages/keptPayload.js"

/** Checked on Node 26: this object with its time and the headers of its strings. */
const entryBytes = 176

export class KeptMessage implements RetainedEntry {
  readonly topic: string
  readonly publishedAtMs: number
  readonly expiresAtMs: number
  readonly publisher: string
  /** As `Message.sizeBytes`. */
  readonly sizeBytes: number
  /** Set when the entry becomes its topic's. */
  sequence = 0
  private readonly payload: string | Buffer
  private readonly qos: QoS
  private readonly properties: MessageProperties | undefined

  constructor(
    message: Message,
    public offset = -1
  ) {
    this.topic = message.topic
    this.publishedAtMs = message.publishedAtMs
    this.expiresAtMs = message.expiresAtMs
    this.publisher = message.publisher
    this.sizeBytes = message.sizeBytes
    this.payload = keptPayloadOf(message)
    this.qos = message.qos
    this.properties = keptPropertiesOf(message)
  }

  /** A new object each time. */
  get message(): Message {
    const { expiresAtMs, payload, properties, publishedAtMs, publisher, qos, topic } = this
    const bytes = typeof payload === "string" ? Buffer.from(payload, "latin1") : payload
    return new Message(topic, bytes, 0, bytes.length, qos, true, properties, publishedAtMs, expiresAtMs, publisher, undefined)
  }

  /** An estimate of the memory that it takes beyond `sizeBytes`. */
  get overheadBytes(): number {
    const { payload, properties, publisher } = this
    return (
      entryBytes + publisher.length + (typeof payload === "string" ? 0 : keptBufferBytes) + (properties ? keptPropertiesBytes : 0)
    )
  }

  isExpired(nowMs: number): boolean {
    return this.expiresAtMs !== 0 && this.expiresAtMs <= nowMs && this.message.isExpired(nowMs)
  }
}
