/**
 * CONNECT [MQTT5 3.1, MQTT3 3.1]:
 *
 *     protocol name  string    "MQTT", or "MQIsdp" for 3.1
 *     level          byte
 *     flags          byte      username, password, will retain, will QoS (2 bits), will, clean, reserved 0
 *     keep alive     uint16    seconds
 *     properties               5.0 only
 *     client id      string
 *     will           [properties, 5.0 only] topic string, payload binary
 *     username       string
 *     password       binary
 */
import type { QoS } from "@effectmq/messaging/messages/Message"
import { ownCopy } from "@effectmq/runtime/memory/OwnCopies"
import type { BodyReader } from "./BodyReader.js"
import { MalformedPacket } from "./MalformedPacket.js"
import type { ConnectPacket, ProtocolVersion, Will } from "./Packets.js"
import { packetSizeLimit } from "./Packets.js"
import { readProperties } from "./CheckedProperties.js"
import { allowed, messagePropertiesOf } from "./Properties.js"
import { ReasonCode } from "./ReasonCode.js"

const flag = {
  reserved: 0x01,
  clean: 0x02,
  will: 0x04,
  willQos: 0x18,
  willRetain: 0x20,
  password: 0x40,
  username: 0x80
} as const

/** Set in the protocol level by a Mosquitto that connects as a bridge. */
const bridgeBit = 0x80

export interface Protocol {
  /** The one to speak, or to answer in where it is not supported. */
  readonly version: ProtocolVersion
  readonly supported: boolean
  /** The client is a broker that carries messages both ways. */
  readonly isBridge: boolean
}

/** Reads protocol name and level. Throws where the name is not one of MQTT [MQTT-3.1.2-1]: then nothing is answered. */
export const readProtocol = (reader: BodyReader): Protocol => {
  const name = reader.string()
  if (name !== "MQTT" && name !== "MQIsdp") {
    throw new MalformedPacket(ReasonCode.unsupportedProtocolVersion, "invalid protocol name", "MQTT-3.1.2-1")
  }
  const byte = reader.byte()
  const isBridge = (byte & bridgeBit) !== 0
  const level = byte & ~bridgeBit
  if (name === "MQIsdp") return { version: level === 3 ? 3 : 4, supported: level === 3, isBridge }
  if (level === 4 || level === 5) return { version: level, supported: true, isBridge }
  return { version: level > 5 && !isBridge ? 5 : 4, supported: false, isBridge }
}

/** Reads what follows the protocol level. Throws `MalformedPacket`. */
export const decodeConnect = (reader: BodyReader, version: ProtocolVersion): ConnectPacket => {
  const flags = usedFlags(reader.byte(), version)
  checkFlags(flags, version)
  const cleanStart = (flags & flag.clean) !== 0
  const keepAliveSeconds = reader.uint16()
  const properties = version === 5 ? readProperties(reader, allowed.connect) : undefined
  if (properties?.authenticationData !== undefined && properties.authenticationMethod === undefined) {
    throw new MalformedPacket(ReasonCode.protocolError, "authentication data without a method")
  }
  const clientId = reader.string()
  const will = (flags & flag.will) !== 0 ? readWill(reader, flags, version) : undefined
  // 3.1 lets the payload end before a user name or password that the flags announce.
  const may = (bit: number): boolean => (flags & bit) !== 0 && (version > 3 || reader.remaining > 0)
  const username = may(flag.username) ? reader.string() : undefined
  const password = may(flag.password) ? reader.binary() : undefined
  reader.expectEnd()
  if (clientId.length === 0 && (version === 3 || (version === 4 && !cleanStart))) {
    throw new MalformedPacket(ReasonCode.clientIdentifierNotValid, "no client identifier", "MQTT-3.1.3-8")
  }
  return {
    type: "connect",
    version,
    cleanStart,
    keepAliveSeconds,
    clientId,
    username,
    password,
    will,
    sessionExpirySeconds: properties?.sessionExpirySeconds,
    receiveMaximum: properties?.receiveMaximum ?? 65535,
    maximumPacketSize: Math.min(properties?.maximumPacketSize ?? packetSizeLimit, packetSizeLimit),
    topicAliasMaximum: properties?.topicAliasMaximum ?? 0,
    requestResponseInformation: properties?.requestResponseInformation ?? false,
    requestProblemInformation: properties?.requestProblemInformation ?? true,
    authenticationMethod: properties?.authenticationMethod,
    authenticationData: properties?.authenticationData,
    userProperties: properties?.userProperties
  }
}

/** 3.1 leaves bit 0 unused, and QoS and RETAIN of a will that is not there: some clients set them. */
const usedFlags = (flags: number, version: ProtocolVersion): number => {
  if (version > 3) return flags
  return flags & ((flags & flag.will) === 0 ? ~(flag.reserved | flag.willQos | flag.willRetain) : ~flag.reserved)
}

const checkFlags = (flags: number, version: ProtocolVersion): void => {
  const bad = (message: string, clause: string): never => {
    throw new MalformedPacket(ReasonCode.malformedPacket, message, clause)
  }
  if ((flags & flag.reserved) !== 0) bad("the reserved CONNECT flag is set", "MQTT-3.1.2-3")
  if ((flags & flag.will) === 0) {
    if ((flags & flag.willQos) !== 0) bad("a will QoS without a will", version === 5 ? "MQTT-3.1.2-11" : "MQTT-3.1.2-13")
    if ((flags & flag.willRetain) !== 0) bad("will retain without a will", version === 5 ? "MQTT-3.1.2-13" : "MQTT-3.1.2-15")
  }
  if ((flags & flag.willQos) === flag.willQos) bad("will QoS 3", version === 5 ? "MQTT-3.1.2-12" : "MQTT-3.1.2-14")
  if (version < 5 && (flags & flag.password) !== 0 && (flags & flag.username) === 0) {
    bad("a password without a user name", "MQTT-3.1.2-22")
  }
}

const readWill = (reader: BodyReader, flags: number, version: ProtocolVersion): Will => {
  const properties = version === 5 ? readProperties(reader, allowed.will) : undefined
  const topic = reader.string()
  if (topic.length === 0) throw new MalformedPacket(ReasonCode.topicNameInvalid, "empty will topic", "MQTT-4.7.3-1")
  if (topic.includes("+") || topic.includes("#")) {
    throw new MalformedPacket(ReasonCode.topicNameInvalid, "a wildcard in the will topic", "MQTT-4.7.1-1")
  }
  return {
    topic,
    payload: ownCopy(reader.binary()),
    qos: ((flags >> 3) & 3) as QoS,
    retain: (flags & flag.willRetain) !== 0,
    delaySeconds: properties?.willDelaySeconds ?? 0,
    messageExpirySeconds: properties?.messageExpirySeconds,
    properties: properties === undefined ? undefined : messagePropertiesOf(properties)
  }
}
