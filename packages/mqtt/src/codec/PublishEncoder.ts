/**
 * Writes PUBLISH to subscribers [MQTT5 3.3, MQTT3 3.3].
 *
 * What most subscribers of a message get differs in the first byte and the packet id alone. So a message remembers its encoded
 * forms (`PublishFrames`, kept in `Message.cache`): the first subscriber of a kind has it encoded, the others have it copied
 * and two places patched. A message that came in from an MQTT client remembers the frame it came in (`receivedFrame`). For subscribers
 * of that kind it is never encoded at all, and its expiry is a third place to patch. Other subscribers still get a copy of the received
 * properties. A large payload is not copied: all subscribers share it. What only one subscriber has (`PublishExtras`) is encoded for it alone.
 */
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import { utf8SizeBytes, writeUtf8 } from "@effectmq/bytes/Utf8"
import type { EncodedProperties, MessageProperties, QoS } from "@effectmq/messaging/messages/Message"
import { aliasBytes, CheckedProperties, expiryBytes } from "./CheckedProperties.js"
import type { Output, ProtocolVersion } from "./Packets.js"
import type { ParsedPublish } from "./ParsedPublish.js"
import { PropertyId as id } from "./Properties.js"
import { PropertyWriter, variableByteIntegerSize, writeVariableByteInteger } from "./PropertyWriter.js"

/** What is sent. A `Message` is one. */
export interface PublishContent {
  readonly topic: string
  readonly bytes: Buffer
  readonly payloadStart: number
  readonly payloadEnd: number
  readonly properties: MessageProperties | undefined
  /** If it is present, `properties` is not read. */
  readonly encodedProperties?: EncodedProperties | undefined
  /** The encoder's own: `receivedFrame` or undefined at first, then `PublishFrames`. */
  cache: unknown
}

/** What one subscriber of version 5 gets besides; ignored for others. May be reused and changed after the call. */
export interface PublishExtras {
  /** 0: none. */
  topicAlias: number
  /** True where the alias stands for the topic, which the client has learned before [MQTT-3.3.2-12]. */
  topicOmitted: boolean
  /** What is left of the message's life [MQTT-3.3.2-6]. */
  messageExpirySeconds: number | undefined
  /** Of all subscriptions that matched and have one [MQTT-3.3.4-3, -4]. */
  subscriptionIdentifiers: ReadonlyArray<number> | undefined
}

/** Larger frames are encoded each time: there the copy of the payload is what costs. */
const frameSizeMax = 2048

/** Payloads from this size on are not copied: all subscribers share the bytes that came in. */
const sharedPayloadMin = 32 * 1024

/** By version (before 5, 5) and whether a packet id is in it; `carried`: only the properties that travel with the message. */
type Kind = 0 | 1 | 2 | 3 | typeof carried
const carried = 4

const kindOf = (version: ProtocolVersion, qos: number): Kind => (version === 5 ? (qos === 0 ? 2 : 3) : qos === 0 ? 0 : 1)

/** An encoded form of a message, and the next one. */
export class PublishFrames {
  constructor(
    readonly kind: Kind,
    /** undefined: encoded once so far; a second time makes a frame. */
    public buffer: Buffer | undefined,
    public start: number,
    public end: number,
    /** The packet id's offset in the frame; 0: there is none. */
    public packetIdAt: number,
    readonly next: PublishFrames | undefined
  ) {}
}

const checkedOf = ({ encodedProperties }: PublishContent): CheckedProperties | undefined =>
  encodedProperties instanceof CheckedProperties ? encodedProperties : undefined

const framesOf = (content: PublishContent): PublishFrames | undefined => {
  const { cache, bytes, payloadEnd } = content
  if (typeof cache !== "number") return cache as PublishFrames | undefined
  // These forms are for subscribers without extras, so none of them has an expiry.
  if (checkedOf(content)?.messageExpirySeconds !== undefined) return undefined
  const kind = (cache & 3) as Kind
  return new PublishFrames(kind, bytes, cache >> 2, payloadEnd, packetIdOffset(bytes, cache >> 2, kind), undefined)
}

const find = (content: PublishContent, kind: Kind): PublishFrames | undefined => {
  let frame = framesOf(content)
  while (frame !== undefined && frame.kind !== kind) frame = frame.next
  return frame
}

/** Puts a form without bytes in front. */
const add = (content: PublishContent, kind: Kind): PublishFrames => {
  const frame = new PublishFrames(kind, undefined, 0, 0, 0, framesOf(content))
  content.cache = frame
  return frame
}

/**
 * The frame that a message came in, for `Message.cache`: where in the message's bytes it begins, and its kind, in one number. Its
 * end is the payload's. Undefined where it cannot be sent on as it is (it has an alias). Not to be used where the broker
 * changes topic or payload on the way.
 */
export const receivedFrame = (publish: ParsedPublish, version: ProtocolVersion): number | undefined =>
  publish.topicAlias !== 0 ? undefined : (publish.frameStart << 2) | kindOf(version, publish.qos)

/** Whether the frame that the message came in has a place for each of the extras, and for no other. */
const fitsExtras = (checked: CheckedProperties | undefined, extras: PublishExtras | undefined): boolean => {
  const hasExpiry = checked?.messageExpirySeconds !== undefined
  if (extras === undefined) return !hasExpiry
  const { messageExpirySeconds, subscriptionIdentifiers, topicAlias } = extras
  return topicAlias === 0 && subscriptionIdentifiers === undefined && hasExpiry === (messageExpirySeconds !== undefined)
}

/**
 * Writes one PUBLISH. `dup` is for a repeated QoS 1 or 2 delivery; `packetId` is ignored for QoS 0. False, with nothing written,
 * where the packet is larger than the client's Maximum Packet Size: it is then dropped as if delivered [MQTT-3.1.2-25].
 */
export const encodePublish = (
  out: Output,
  version: ProtocolVersion,
  content: PublishContent,
  qos: QoS,
  retain: boolean,
  dup: boolean,
  packetId: number,
  givenExtras: PublishExtras | undefined,
  packetSizeMax: number
): boolean => {
  // DUP is 0 for QoS 0 [MQTT-3.3.1-2].
  const first = 0x30 | (dup && qos > 0 ? 8 : 0) | (qos << 1) | (retain ? 1 : 0)
  const extras = version === 5 ? givenExtras : undefined
  const isShared = content.payloadEnd - content.payloadStart >= sharedPayloadMin
  const kind = kindOf(version, qos)
  const { cache } = content
  if (!isShared && typeof cache === "number" && (cache & 3) === kind) {
    const checked = checkedOf(content)
    if (fitsExtras(checked, extras)) {
      const { bytes, payloadEnd } = content
      const start = cache >> 2
      if (!copyFrame(out, first, bytes, start, payloadEnd, packetIdOffset(bytes, start, kind), packetId, packetSizeMax))
        return false
      if (checked !== undefined && extras?.messageExpirySeconds !== undefined)
        writeExpiry(out.buffer, out.length - (payloadEnd - checked.expiryAt), extras.messageExpirySeconds)
      return true
    }
  }
  if (isShared || extras !== undefined) return encodeWhole(out, first, version, content, packetId, extras, packetSizeMax) > 0
  const frame = find(content, kind)
  if (frame?.buffer !== undefined) {
    const { buffer, start, end, packetIdAt } = frame
    return copyFrame(out, first, buffer, start, end, packetIdAt, packetId, packetSizeMax)
  }
  const size = encodeWhole(out, first, version, content, packetId, undefined, packetSizeMax)
  if (size === 0) return false
  if (frame === undefined) add(content, kind)
  else if (size <= frameSizeMax) {
    // What was written ends at `out.length`, wherever `reserve` has put it.
    frame.buffer = Buffer.from(out.buffer.subarray(out.length - size, out.length))
    frame.end = size
    frame.packetIdAt = packetIdOffset(frame.buffer, 0, kind)
  }
  return true
}

/** The offset of the packet id, which follows the topic, in the frame that begins at `start`. It is 0 for a kind without one. */
const packetIdOffset = (bytes: Buffer, start: number, kind: Kind): number => {
  if ((kind & 1) === 0) return 0
  let at = start + 1
  while ((bytes[at++] as number) > 127);
  return at + 2 + (((bytes[at] as number) << 8) | (bytes[at + 1] as number)) - start
}

const copyFrame = (
  out: Output,
  first: number,
  source: Buffer,
  start: number,
  end: number,
  packetIdAt: number,
  packetId: number,
  packetSizeMax: number
): boolean => {
  if (end - start > packetSizeMax) return false
  const at = out.writeRange(source, start, end)
  const { buffer } = out
  buffer[at] = first
  if (packetIdAt !== 0) {
    buffer[at + packetIdAt] = packetId >> 8
    buffer[at + packetIdAt + 1] = packetId
  }
  return true
}

/** Gives the packet's size; 0 where it is too large, and nothing written. */
const encodeWhole = (
  out: Output,
  first: number,
  version: ProtocolVersion,
  content: PublishContent,
  packetId: number,
  extras: PublishExtras | undefined,
  packetSizeMax: number
): number => {
  const { bytes, payloadStart, payloadEnd } = content
  const idSize = (first & 6) === 0 ? 0 : 2
  const topic = extras?.topicOmitted === true ? "" : content.topic
  const topicSize = utf8SizeBytes(topic)
  let body = 2 + topicSize + idSize + payloadEnd - payloadStart
  const checked = checkedOf(content)
  let properties: Buffer = none
  let propertiesSize = 0
  if (version === 5) {
    if (checked === undefined && content.properties !== undefined) properties = carriedProperties(content, content.properties)
    propertiesSize = (checked?.carriedBytes ?? properties.length) + (extras === undefined ? 0 : extrasSize(extras))
    body += variableByteIntegerSize(propertiesSize) + propertiesSize
  }
  const size = 1 + variableByteIntegerSize(body) + body
  if (size > packetSizeMax) return 0
  const payloadSize = payloadEnd - payloadStart
  const isShared = payloadSize >= sharedPayloadMin
  const copied = isShared ? size - payloadSize : size
  out.reserve(copied)
  const buffer = out.buffer
  let at = out.length
  buffer[at] = first
  at = writeVariableByteInteger(buffer, at + 1, body)
  buffer[at] = topicSize >> 8
  buffer[at + 1] = topicSize
  at = writeUtf8(buffer, at + 2, topic, topicSize)
  if (idSize > 0) {
    buffer[at] = packetId >> 8
    buffer[at + 1] = packetId
    at += 2
  }
  if (version === 5) {
    at = writeVariableByteInteger(buffer, at, propertiesSize)
    if (extras !== undefined) at = writeExtras(buffer, at, extras)
    at = checked?.writeCarried(buffer, at) ?? copyBytes(buffer, at, properties, 0, properties.length)
  }
  if (!isShared) copyBytes(buffer, at, bytes, payloadStart, payloadEnd)
  out.length += copied
  if (isShared) out.writeShared(bytes.subarray(payloadStart, payloadEnd))
  return size
}

const none = Buffer.alloc(0)

/** Encoded once per message. */
const carriedProperties = (content: PublishContent, properties: MessageProperties): Buffer => {
  const known = find(content, carried)?.buffer
  if (known !== undefined) return known
  const writer = new PropertyWriter()
  writer.byte(id.payloadFormatIndicator, properties.payloadFormat)
  writer.string(id.contentType, properties.contentType)
  writer.string(id.responseTopic, properties.responseTopic)
  writer.binary(id.correlationData, properties.correlationData)
  for (const [name, value] of properties.userProperties ?? []) writer.pair(id.userProperty, name, value)
  const buffer = writer.view()
  add(content, carried).buffer = buffer
  return buffer
}

const extrasSize = (extras: PublishExtras): number => {
  let size = (extras.topicAlias === 0 ? 0 : aliasBytes) + (extras.messageExpirySeconds === undefined ? 0 : expiryBytes)
  const { subscriptionIdentifiers } = extras
  if (subscriptionIdentifiers !== undefined) {
    for (const identifier of subscriptionIdentifiers) size += 1 + variableByteIntegerSize(identifier)
  }
  return size
}

const writeExpiry = (buffer: Buffer, at: number, seconds: number): number => {
  buffer[at] = id.messageExpiryInterval
  return buffer.writeUInt32BE(seconds, at + 1)
}

const writeExtras = (buffer: Buffer, position: number, extras: PublishExtras): number => {
  let at = position
  if (extras.topicAlias !== 0) {
    buffer[at] = id.topicAlias
    buffer[at + 1] = extras.topicAlias >> 8
    buffer[at + 2] = extras.topicAlias
    at += aliasBytes
  }
  if (extras.messageExpirySeconds !== undefined) at = writeExpiry(buffer, at, extras.messageExpirySeconds)
  if (extras.subscriptionIdentifiers !== undefined) {
    for (const identifier of extras.subscriptionIdentifiers) {
      buffer[at] = id.subscriptionIdentifier
      at = writeVariableByteInteger(buffer, at + 1, identifier)
    }
  }
  return at
}
