/**
 * A message on its way through the broker, whatever protocol brought it.
 *
 * Immutable once published. The payload is a range of `bytes`, often of the chunk the socket received: nothing is copied
 * until a destination's output or the log takes it.
 */
import type { SourceId } from "@effectmq/eventsource/deduplication/SourceId"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import { noteCopied } from "@effectmq/runtime/memory/allocations"
import type { Destinations } from "./Destinations.js"

export type QoS = 0 | 1 | 2

/** Properties a message carries end to end; absent ones are undefined. */
export interface MessageProperties {
  /** 1 where the publisher says the payload is UTF-8 text. */
  readonly payloadFormat?: 0 | 1 | undefined
  readonly contentType?: string | undefined
  readonly responseTopic?: string | undefined
  readonly correlationData?: Uint8Array | undefined
  readonly userProperties?: ReadonlyArray<readonly [name: string, value: string]> | undefined
  /** All properties as another protocol gave them, where the members above, which are fit for MQTT, lose something. */
  readonly originalHeaders?: ReadonlyArray<RecordHeader> | undefined
  /** The other spellings of its routing key under which the message was published just before. Clients never see them. See `spellings`. */
  readonly earlierTopics?: ReadonlyArray<string> | undefined
}

/** Properties that are still the bytes of the packet that brought them. Most messages are delivered without being decoded. */
export abstract class EncodedProperties {
  /** No packet has them. */
  declare readonly earlierTopics: undefined
  private decoded: MessageProperties | undefined = undefined
  /** Exactly what the decoded properties add to `Message.sizeBytes`, because a copy of a waiting message must have the same size. */
  abstract readonly sizeBytes: number

  get properties(): MessageProperties | undefined {
    return (this.decoded ??= this.decode())
  }

  protected abstract decode(): MessageProperties | undefined
}

/** About what a user property costs in memory beside its characters: two texts and the pair of them. */
export const userPropertyBytes = 112
/** From so many on their size is remembered. */
const userPropertiesRemembered = 16
const sizeByUserProperties = new WeakMap<ReadonlyArray<unknown>, number>()

const userPropertiesSize = (pairs: ReadonlyArray<readonly [name: string, value: string]>): number => {
  const known = pairs.length < userPropertiesRemembered ? undefined : sizeByUserProperties.get(pairs)
  if (known !== undefined) return known
  let size = pairs.length * userPropertyBytes
  for (const [name, value] of pairs) size += name.length + value.length
  if (pairs.length >= userPropertiesRemembered) sizeByUserProperties.set(pairs, size)
  return size
}

const addHeaderSize = (size: number, { name, value }: RecordHeader): number =>
  size + userPropertyBytes + name.length + (value?.length ?? 0)

const addTopicSize = (size: number, topic: string): number => size + topic.length

const propertiesSize = ({
  contentType,
  responseTopic,
  correlationData,
  userProperties,
  originalHeaders,
  earlierTopics
}: MessageProperties): number =>
  (earlierTopics?.reduce(addTopicSize, 0) ?? 0) +
  (originalHeaders?.reduce(addHeaderSize, 0) ?? 0) +
  (contentType?.length ?? 0) +
  (responseTopic?.length ?? 0) +
  (correlationData?.length ?? 0) +
  (userProperties === undefined ? 0 : userPropertiesSize(userProperties))

/** Bytes beside the payload that a message may keep alive while it waits. */
const strayBytesMax = 1024

export class Message {
  private compacted: Message | undefined = undefined
  /** A protocol's own cache of an encoded form; never looked at by anything else. */
  cache: unknown = undefined
  /** See `SharedChoices`. */
  shared: Readonly<Record<string, number>> | undefined = undefined
  /** Only in a message that was read from the log of a cluster. */
  destinations: Destinations | undefined = undefined
  /** See `sourceIdOfMessage`. Below QoS 2, it is stored in the log and forwarded to other shard groups. */
  sourceId: SourceId | undefined = undefined

  constructor(
    readonly topic: string,
    readonly bytes: Buffer,
    readonly payloadStart: number,
    readonly payloadEnd: number,
    readonly qos: QoS,
    /** As published; whether a subscriber sees it is decided by its subscription [MQTT-3.3.1-12, -13]. */
    readonly retain: boolean,
    /** Encoded properties must be a part of `bytes`, so that they keep no other buffer alive. */
    private readonly carried: MessageProperties | EncodedProperties | undefined,
    /** Wall-clock ms at which the broker received it. */
    readonly publishedAtMs: number,
    /** Wall-clock ms past which it is not delivered; 0: never. */
    readonly expiresAtMs: number,
    /** Client id of the publisher; "" for the broker itself. */
    readonly publisher: string,
    /**
     * Idempotency tag of a publisher that wants exactly-once; stored with the message, so that a restart finds out which
     * tagged messages reached the log (`MessageLog.originsSince`).
     */
    readonly origin: string | undefined
  ) {}

  /** Decodes them if necessary. */
  get properties(): MessageProperties | undefined {
    const { carried } = this
    return carried instanceof EncodedProperties ? carried.properties : carried
  }

  get encodedProperties(): EncodedProperties | undefined {
    const { carried } = this
    return carried instanceof EncodedProperties ? carried : undefined
  }

  get earlierTopics(): ReadonlyArray<string> | undefined {
    return this.carried?.earlierTopics
  }

  /** Decodes nothing. */
  get mayHaveProperties(): boolean {
    return this.carried !== undefined
  }

  /** The same message, but for what is given. */
  with({
    origin = this.origin,
    publishedAtMs = this.publishedAtMs
  }: Partial<Pick<Message, "origin" | "publishedAtMs">>): Message {
    return this.copy(origin, publishedAtMs)
  }

  withoutOrigin(): Message {
    return this.copy(undefined, this.publishedAtMs)
  }

  private copy(origin: string | undefined, publishedAtMs: number): Message {
    const { topic, bytes, payloadStart, payloadEnd, qos, retain, carried, expiresAtMs, publisher } = this
    const changed = new Message(
      topic,
      bytes,
      payloadStart,
      payloadEnd,
      qos,
      retain,
      carried,
      publishedAtMs,
      expiresAtMs,
      publisher,
      origin
    )
    changed.shared = this.shared
    if (origin === this.origin || this.qos < 2) changed.sourceId = this.sourceId
    return changed
  }

  isExpired(nowMs: number): boolean {
    return this.expiresAtMs !== 0 && this.expiresAtMs <= nowMs && this.remainingMs(nowMs) <= 0
  }

  /** How long a message that expires has left. While the clock is in doubt, the earlier time counts. */
  remainingMs(nowMs: number): number {
    return this.expiresAtMs - Math.max(nowMs - postponedMs(this.publishedAtMs), Math.min(nowMs, this.publishedAtMs))
  }

  get payload(): Buffer {
    return this.bytes.subarray(this.payloadStart, this.payloadEnd)
  }

  /**
   * About what it costs to keep the message: all bounds of what waits in bytes go by it. A payload of one byte may come with a
   * hundred thousand user properties.
   */
  get sizeBytes(): number {
    const size = this.payloadEnd - this.payloadStart + this.topic.length
    const { carried } = this
    if (carried === undefined) return size
    return size + (carried instanceof EncodedProperties ? carried.sizeBytes : propertiesSize(carried))
  }

  /**
   * The message as it should be kept while it waits: with bytes of its own where it would keep alive many more than its payload
   * (the chunk it came in, a batch of the log). Those who wait for the same message share them.
   */
  compact(): Message {
    const size = this.payloadEnd - this.payloadStart
    if (this.bytes.buffer.byteLength <= size * 2 + strayBytesMax) return this
    if (this.compacted === undefined) {
      const { topic, qos, retain, properties, publishedAtMs, expiresAtMs, publisher, origin } = this
      noteCopied(size)
      // Not from the pool, which would keep others' bytes alive in its turn.
      const bytes = Buffer.allocUnsafeSlow(size)
      this.bytes.copy(bytes, 0, this.payloadStart, this.payloadEnd)
      this.compacted = new Message(topic, bytes, 0, size, qos, retain, properties, publishedAtMs, expiresAtMs, publisher, origin)
      this.compacted.shared = this.shared
      this.compacted.sourceId = this.sourceId
    }
    return this.compacted
  }
}
