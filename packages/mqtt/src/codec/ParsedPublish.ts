/**
 * PUBLISH as received [MQTT5 3.3, MQTT3 3.3], parsed straight from the bytes of the chunk:
 *
 *     flags          the low four bits of the first byte: dup, QoS (2 bits), retain
 *     topic name     string
 *     packet id      uint16, only QoS 1 and 2
 *     properties     5.0 only
 *     payload        what is left
 */
import type { QoS } from "@effectmq/messaging/messages/Message"
import { BodyReader } from "./BodyReader.js"
import { CheckedProperties, checkedAlias } from "./CheckedProperties.js"
import { MalformedPacket } from "./MalformedPacket.js"
import type { PacketLimits } from "./PacketLimits.js"
import type { ProtocolVersion } from "./Packets.js"
import { allowed } from "./Properties.js"
import type { TopicCache } from "./TopicName.js"
import { sameAscii } from "./TopicName.js"

const empty = Buffer.alloc(0)

/**
 * One object per parser, overwritten by the next PUBLISH: a handler takes what it needs out of it before it returns.
 * `buffer` and `properties` may be kept: they are not reused.
 */
export class ParsedPublish {
  /** The received chunk, or a buffer of its own where the packet came in pieces. */
  buffer: Buffer = empty
  /** The whole packet: from its first byte, and behind its last. */
  frameStart = 0
  frameEnd = 0
  /** The bytes of the topic name, without their length. */
  topicStart = 0
  topicEnd = 0
  payloadStart = 0
  payloadEnd = 0
  qos: QoS = 0
  dup = false
  retain = false
  /** 0 for QoS 0. */
  packetId = 0
  /** "" only where `topicAlias` stands for it. */
  topic = ""
  /** 0: none. That it is no more than the maximum the broker announced is for the caller to see. */
  topicAlias = 0
  /** Undefined also if the packet has only an alias. */
  properties: CheckedProperties | undefined = undefined

  /** The topic before, and its size where it is ASCII, else -1: most publishers have one topic. */
  private lastTopic = ""
  private lastSize = -1

  constructor(
    private readonly topics: TopicCache,
    private readonly limits: PacketLimits
  ) {}

  /** Takes the packet whose first byte is at `frameStart` and whose body is `buffer[body, frameEnd)`. Throws `MalformedPacket`. */
  decode(buffer: Buffer, frameStart: number, body: number, frameEnd: number, version: ProtocolVersion): void {
    const flags = buffer[frameStart] as number
    const qos = (flags >> 1) & 3
    const dup = (flags & 8) !== 0
    if (qos === 3) throw new MalformedPacket(0x81, "QoS 3", "MQTT-3.3.1-4")
    if (dup && qos === 0 && version > 3) throw new MalformedPacket(0x81, "DUP with QoS 0", "MQTT-3.3.1-2")
    const topicStart = body + 2
    if (topicStart > frameEnd) throw new MalformedPacket(0x81, "PUBLISH without a topic")
    const topicEnd = topicStart + (((buffer[body] as number) << 8) | (buffer[body + 1] as number))
    let position = topicEnd
    let packetId = 0
    if (qos > 0) {
      position += 2
      if (position > frameEnd) throw new MalformedPacket(0x81, "PUBLISH ends before its packet identifier")
      packetId = ((buffer[topicEnd] as number) << 8) | (buffer[topicEnd + 1] as number)
      if (packetId === 0) throw new MalformedPacket(0x82, "packet identifier 0", "MQTT-2.2.1-3")
    } else if (position > frameEnd) {
      throw new MalformedPacket(0x81, "PUBLISH ends inside its topic")
    }
    this.topicAlias = 0
    this.properties = undefined
    if (version === 5) {
      // No properties is one zero byte.
      if (position < frameEnd && buffer[position] === 0) position++
      else position = this.checkProperties(buffer, position, frameEnd)
    }
    this.topic =
      topicEnd === topicStart && this.topicAlias !== 0 ? "" : this.topicName(buffer, topicStart, topicEnd, topicEnd - topicStart)
    if (this.buffer !== buffer) this.buffer = buffer
    this.frameStart = frameStart
    this.frameEnd = frameEnd
    this.topicStart = topicStart
    this.topicEnd = topicEnd
    this.payloadStart = position
    this.payloadEnd = frameEnd
    this.qos = qos as QoS
    this.dup = dup
    this.retain = (flags & 1) !== 0
    this.packetId = packetId
  }

  /** Returns an object that the parser does not overwrite. It can run for every message, and `Object.assign` is many times slower. */
  copy(): ParsedPublish {
    const copy = new ParsedPublish(this.topics, this.limits)
    copy.buffer = this.buffer
    copy.frameStart = this.frameStart
    copy.frameEnd = this.frameEnd
    copy.topicStart = this.topicStart
    copy.topicEnd = this.topicEnd
    copy.payloadStart = this.payloadStart
    copy.payloadEnd = this.payloadEnd
    copy.qos = this.qos
    copy.dup = this.dup
    copy.retain = this.retain
    copy.packetId = this.packetId
    copy.topic = this.topic
    copy.topicAlias = this.topicAlias
    copy.properties = this.properties
    copy.lastTopic = this.lastTopic
    copy.lastSize = this.lastSize
    return copy
  }

  /** Lets go of the last packet, which an idle client would otherwise keep in memory with its whole chunk. */
  release(): void {
    this.buffer = empty
    this.properties = undefined
  }

  private topicName(buffer: Buffer, start: number, end: number, size: number): string {
    if (size === this.lastSize && this.repeatsTopic(buffer, start, size)) return this.lastTopic
    const topic = this.topics.get(buffer, start, end)
    this.lastTopic = topic
    this.lastSize = topic.length === size ? size : -1
    return topic
  }

  /** Whether the topic is `lastTopic`, which has that size. Bytes of the same chunk are compared twice as fast as a string. */
  private repeatsTopic(buffer: Buffer, start: number, size: number): boolean {
    const before = this.topicStart
    if (buffer !== this.buffer || before >= start || size !== this.topicEnd - before)
      return sameAscii(this.lastTopic, buffer, start)
    for (let at = size - 1; at >= 0; at--) if (buffer[before + at] !== buffer[start + at]) return false
    return true
  }

  /** Gives the position behind the properties. */
  private checkProperties(buffer: Buffer, start: number, end: number): number {
    // An alias alone, as every packet of a client that uses aliases has it: 3, 0x23, uint16.
    if (start + 4 <= end && buffer[start] === 3 && buffer[start + 1] === 0x23) {
      this.topicAlias = checkedAlias(((buffer[start + 2] as number) << 8) | (buffer[start + 3] as number))
      return start + 4
    }
    const reader = new BodyReader(buffer, start, end, this.limits.userPropertiesMax)
    this.properties = new CheckedProperties(reader, allowed.publish)
    this.topicAlias = this.properties.topicAlias
    return reader.position
  }
}
