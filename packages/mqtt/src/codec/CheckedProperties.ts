/**
 * The properties of one packet, checked but not decoded [MQTT5 2.2.2]. A PUBLISH carries them in this form, so that they reach a
 * subscriber as the bytes that came in. They are decoded only for a reader such as the log, a rule or another protocol.
 *
 * A property that is repeated where it must not be, or whose value is out of range, is a protocol error. Too many user properties are
 * answered with 0x97.
 */
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import { EncodedProperties, type MessageProperties, userPropertyBytes } from "@effectmq/messaging/messages/Message"
import { BodyReader } from "./BodyReader.js"
import { MalformedPacket } from "./MalformedPacket.js"
import {
  decodeProperties,
  PropertyId as id,
  messagePropertiesOf,
  type PropertySet,
  type ReceivedProperties
} from "./Properties.js"
import { ReasonCode } from "./ReasonCode.js"
import { hasWildcardByte } from "./TopicName.js"

/** With their identifiers. */
export const aliasBytes = 3
export const expiryBytes = 5

const absent = -1

export class CheckedProperties extends EncodedProperties {
  sizeBytes = 0
  /** The payload format indicator is 1. */
  isText = false
  hasUserProperties = false
  /** 0: none. */
  topicAlias = 0
  messageExpirySeconds: number | undefined = undefined
  /** The positions in `bytes` of the two properties that do not travel on unchanged. */
  expiryAt = absent
  private aliasAt = absent
  private readonly bytes: Buffer
  private readonly start: number
  private readonly end: number

  /** Reads the property length and the properties. Throws `MalformedPacket`. */
  constructor(reader: BodyReader, allowed: PropertySet) {
    super()
    const size = reader.variableByteInteger()
    this.bytes = reader.buffer
    this.start = reader.position
    this.end = reader.position + size
    if (this.end > reader.end) throw new MalformedPacket(0x81, "properties longer than their packet")
    this.checkAll(reader, allowed)
  }

  /** How many bytes `writeCarried` writes. */
  get carriedBytes(): number {
    return this.end - this.start - (this.aliasAt === absent ? 0 : aliasBytes) - (this.expiryAt === absent ? 0 : expiryBytes)
  }

  /** Copies all properties but the topic alias and the expiry. Returns the position behind them. */
  writeCarried(target: Buffer, at: number): number {
    const { end, expiryAt, start } = this
    if (expiryAt === absent) return this.copyWithoutAlias(target, at, start, end)
    return this.copyWithoutAlias(target, this.copyWithoutAlias(target, at, start, expiryAt), expiryAt + expiryBytes, end)
  }

  includes(text: string): boolean {
    return this.bytes.subarray(this.start, this.end).includes(text)
  }

  decodeAll(): ReceivedProperties {
    return decodeProperties(new BodyReader(this.bytes, this.start, this.end, 0))
  }

  protected decode(): MessageProperties | undefined {
    return messagePropertiesOf(this.decodeAll())
  }

  private copyWithoutAlias(target: Buffer, at: number, start: number, end: number): number {
    const { aliasAt, bytes } = this
    if (aliasAt < start || aliasAt >= end) return copyBytes(target, at, bytes, start, end)
    return copyBytes(target, copyBytes(target, at, bytes, start, aliasAt), bytes, aliasAt + aliasBytes, end)
  }

  private checkAll(reader: BodyReader, allowed: PropertySet): void {
    let userCount = 0
    let seenLow = 0
    let seenHigh = 0
    while (reader.position < this.end) {
      const identifier = reader.variableByteInteger()
      if (allowed[identifier] !== 1) {
        const known = identifier > 0 && identifier <= 0x2a
        throw new MalformedPacket(known ? 0x82 : 0x81, `property 0x${identifier.toString(16)} is not allowed here`, "MQTT-2.2.2")
      }
      if (identifier === id.userProperty) {
        if (userCount === reader.userPropertiesMax) {
          throw new MalformedPacket(ReasonCode.quotaExceeded, `more than ${userCount} user properties`)
        }
        userCount++
        this.sizeBytes += userPropertyBytes + reader.skipString() + reader.skipString()
        continue
      }
      // Every allowed identifier is below 43, so two words of bits remember which were there.
      const seen = identifier < 32 ? seenLow : seenHigh
      const mask = 1 << (identifier & 31)
      if ((seen & mask) !== 0) wrong(`property 0x${identifier.toString(16)} twice`)
      if (identifier < 32) seenLow |= mask
      else seenHigh |= mask
      this.checkValue(reader, identifier)
    }
    if (reader.position !== this.end) throw new MalformedPacket(0x81, "a property crosses the end of the properties")
    this.hasUserProperties = userCount > 0
  }

  private checkValue(reader: BodyReader, identifier: number): void {
    const valueAt = reader.position
    switch (identifier) {
      case id.payloadFormatIndicator:
        this.isText = bit(reader)
        return
      case id.messageExpiryInterval:
        this.expiryAt = valueAt - 1
        this.messageExpirySeconds = reader.uint32()
        return
      case id.contentType:
        this.sizeBytes += reader.skipString()
        return
      case id.responseTopic: {
        const length = reader.skipString()
        // [MQTT-3.3.2-13], [MQTT-3.3.2-14]
        if (length === 0 || hasWildcardByte(this.bytes, valueAt + 2, reader.position))
          wrong("an empty response topic, or one with wildcards", "MQTT-3.3.2-14")
        this.sizeBytes += length
        return
      }
      case id.correlationData:
        this.sizeBytes += reader.skipBinary()
        return
      case id.topicAlias:
        this.aliasAt = valueAt - 1
        this.topicAlias = checkedAlias(reader.uint16())
        return
      case id.subscriptionIdentifier:
        return checkPositive(reader.variableByteInteger(), "subscription identifier")
      case id.receiveMaximum:
        return checkPositive(reader.uint16(), "receive maximum")
      case id.maximumPacketSize:
        return checkPositive(reader.uint32(), "maximum packet size")
      case id.requestProblemInformation:
      case id.requestResponseInformation:
        return void bit(reader)
      case id.topicAliasMaximum:
        return void reader.uint16()
      case id.sessionExpiryInterval:
      case id.willDelayInterval:
        return void reader.uint32()
      case id.authenticationMethod:
      case id.reasonString:
        return void reader.skipString()
      case id.authenticationData:
        return void reader.skipBinary()
      default:
        throw new Error(`property 0x${identifier.toString(16)} is allowed, but has no check`)
    }
  }
}

/** Reads the property length and the properties. Versions 3.1 and 3.1.1 have none. */
export const readProperties = (reader: BodyReader, allowed: PropertySet): ReceivedProperties =>
  new CheckedProperties(reader, allowed).decodeAll()

/** [MQTT-3.3.2-8] */
export const checkedAlias = (alias: number): number => {
  if (alias === 0) throw new MalformedPacket(0x94, "topic alias 0", "MQTT-3.3.2-8")
  return alias
}

const wrong = (message: string, clause = "MQTT-2.2.2"): never => {
  throw new MalformedPacket(0x82, message, clause)
}

const bit = (reader: BodyReader): boolean => {
  const value = reader.byte()
  return value <= 1 ? value === 1 : wrong("a boolean property is neither 0 nor 1")
}

const checkPositive = (value: number, what: string): void => {
  if (value === 0) wrong(`${what} of 0`)
}
