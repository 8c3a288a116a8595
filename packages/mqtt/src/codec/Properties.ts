/**
 * The properties of MQTT 5 (section 2.2.2): a length, then (identifier, value) pairs.
 *
 * This file has the identifiers and the decoded form, which is one flat record for every packet. `CheckedProperties` has the checks.
 */
import type { MessageProperties } from "@effectmq/messaging/messages/Message"
import type { BodyReader } from "./BodyReader.js"
import type { UserProperties } from "./Packets.js"

/** Identifiers, by the names of the specification. */
export const PropertyId = {
  payloadFormatIndicator: 0x01,
  messageExpiryInterval: 0x02,
  contentType: 0x03,
  responseTopic: 0x08,
  correlationData: 0x09,
  subscriptionIdentifier: 0x0b,
  sessionExpiryInterval: 0x11,
  assignedClientIdentifier: 0x12,
  serverKeepAlive: 0x13,
  authenticationMethod: 0x15,
  authenticationData: 0x16,
  requestProblemInformation: 0x17,
  willDelayInterval: 0x18,
  requestResponseInformation: 0x19,
  responseInformation: 0x1a,
  serverReference: 0x1c,
  reasonString: 0x1f,
  receiveMaximum: 0x21,
  topicAliasMaximum: 0x22,
  topicAlias: 0x23,
  maximumQos: 0x24,
  retainAvailable: 0x25,
  userProperty: 0x26,
  maximumPacketSize: 0x27,
  wildcardSubscriptionAvailable: 0x28,
  subscriptionIdentifierAvailable: 0x29,
  sharedSubscriptionAvailable: 0x2a
} as const

/** What a client may send, in any packet; undefined where it did not. */
export interface ReceivedProperties {
  payloadFormat: 0 | 1 | undefined
  messageExpirySeconds: number | undefined
  contentType: string | undefined
  responseTopic: string | undefined
  correlationData: Buffer | undefined
  subscriptionIdentifier: number | undefined
  sessionExpirySeconds: number | undefined
  authenticationMethod: string | undefined
  authenticationData: Buffer | undefined
  requestProblemInformation: boolean | undefined
  willDelaySeconds: number | undefined
  requestResponseInformation: boolean | undefined
  reasonString: string | undefined
  receiveMaximum: number | undefined
  topicAliasMaximum: number | undefined
  topicAlias: number | undefined
  maximumPacketSize: number | undefined
  userProperties: UserProperties | undefined
}

/** Has a 1 at each identifier that is in the set. */
export type PropertySet = Readonly<Uint8Array>

const setOf = (identifiers: ReadonlyArray<number>): PropertySet =>
  Uint8Array.from({ length: Math.max(...identifiers) + 1 }, (_, identifier) => (identifiers.includes(identifier) ? 1 : 0))

const id = PropertyId

/** Which properties each packet of a client may have. */
export const allowed = {
  connect: setOf([
    id.sessionExpiryInterval,
    id.receiveMaximum,
    id.maximumPacketSize,
    id.topicAliasMaximum,
    id.requestResponseInformation,
    id.requestProblemInformation,
    id.userProperty,
    id.authenticationMethod,
    id.authenticationData
  ]),
  will: setOf([
    id.willDelayInterval,
    id.payloadFormatIndicator,
    id.messageExpiryInterval,
    id.contentType,
    id.responseTopic,
    id.correlationData,
    id.userProperty
  ]),
  // No subscription identifier: it is the server that adds one [MQTT-3.3.4-6].
  publish: setOf([
    id.payloadFormatIndicator,
    id.messageExpiryInterval,
    id.topicAlias,
    id.responseTopic,
    id.correlationData,
    id.userProperty,
    id.contentType
  ]),
  acknowledgement: setOf([id.reasonString, id.userProperty]),
  subscribe: setOf([id.subscriptionIdentifier, id.userProperty]),
  unsubscribe: setOf([id.userProperty]),
  // No server reference: it is the server that sends one.
  disconnect: setOf([id.sessionExpiryInterval, id.reasonString, id.userProperty]),
  auth: setOf([id.authenticationMethod, id.authenticationData, id.reasonString, id.userProperty])
} satisfies Record<string, PropertySet>

const none = (): ReceivedProperties => ({
  payloadFormat: undefined,
  messageExpirySeconds: undefined,
  contentType: undefined,
  responseTopic: undefined,
  correlationData: undefined,
  subscriptionIdentifier: undefined,
  sessionExpirySeconds: undefined,
  authenticationMethod: undefined,
  authenticationData: undefined,
  requestProblemInformation: undefined,
  willDelaySeconds: undefined,
  requestResponseInformation: undefined,
  reasonString: undefined,
  receiveMaximum: undefined,
  topicAliasMaximum: undefined,
  topicAlias: undefined,
  maximumPacketSize: undefined,
  userProperties: undefined
})

/** Decodes the reader's remaining bytes, which `CheckedProperties` has checked. */
export const decodeProperties = (reader: BodyReader): ReceivedProperties => {
  const properties = none()
  let user: Array<readonly [string, string]> | undefined
  while (reader.remaining > 0) {
    const identifier = reader.byte()
    if (identifier === id.userProperty) (user ??= []).push([reader.string(), reader.string()])
    else readOne(reader, identifier, properties)
  }
  properties.userProperties = user
  return properties
}

/** The properties of a PUBLISH or a will that travel with the message, or undefined if there are none. */
export const messagePropertiesOf = (received: ReceivedProperties): MessageProperties | undefined => {
  const { payloadFormat, contentType, responseTopic, correlationData, userProperties } = received
  if ((payloadFormat ?? contentType ?? responseTopic ?? correlationData ?? userProperties) === undefined) return undefined
  return { payloadFormat, contentType, responseTopic, correlationData, userProperties }
}

const readOne = (reader: BodyReader, identifier: number, properties: ReceivedProperties): void => {
  switch (identifier) {
    case id.payloadFormatIndicator:
      properties.payloadFormat = reader.byte() === 1 ? 1 : 0
      return
    case id.messageExpiryInterval:
      properties.messageExpirySeconds = reader.uint32()
      return
    case id.contentType:
      properties.contentType = reader.string()
      return
    case id.responseTopic:
      properties.responseTopic = reader.string()
      return
    case id.correlationData:
      properties.correlationData = reader.binary()
      return
    case id.subscriptionIdentifier:
      properties.subscriptionIdentifier = reader.variableByteInteger()
      return
    case id.sessionExpiryInterval:
      properties.sessionExpirySeconds = reader.uint32()
      return
    case id.authenticationMethod:
      properties.authenticationMethod = reader.string()
      return
    case id.authenticationData:
      properties.authenticationData = reader.binary()
      return
    case id.requestProblemInformation:
      properties.requestProblemInformation = reader.byte() === 1
      return
    case id.willDelayInterval:
      properties.willDelaySeconds = reader.uint32()
      return
    case id.requestResponseInformation:
      properties.requestResponseInformation = reader.byte() === 1
      return
    case id.reasonString:
      properties.reasonString = reader.string()
      return
    case id.receiveMaximum:
      properties.receiveMaximum = reader.uint16()
      return
    case id.topicAliasMaximum:
      properties.topicAliasMaximum = reader.uint16()
      return
    case id.topicAlias:
      properties.topicAlias = reader.uint16()
      return
    case id.maximumPacketSize:
      properties.maximumPacketSize = reader.uint32()
      return
    default:
      throw new Error(`property 0x${identifier.toString(16)} is in a set and not read`)
  }
}
