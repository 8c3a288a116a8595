/**
 * The state of an accepted connection while its session moves. It travels as JSON in `RelayedLogin`, so later releases may only add to it.
 */
import type { ProtocolVersion } from "../codec/Packets.js"
import type { HistorySubscription } from "../sessions/core/HistorySubscriptions.js"
import type { MqttOptions } from "../MqttOptions.js"

/** CONNACK has told the client of these options, so they hold for as long as the connection. */
const toldNames = [
  "maximumQos",
  "packetSizeMax",
  "receiveMaximum",
  "retainAvailable",
  "sharedSubscriptionAvailable",
  "subscriptionIdentifiersAvailable",
  "topicAliasMaximum",
  "wildcardSubscriptionAvailable"
] as const

/** The values of `toldNames`, in that order. */
type Told = ReadonlyArray<number | boolean>

export const toldOf = (options: MqttOptions): Told => toldNames.map((name) => options[name])

export const withTold = (options: MqttOptions, told: Told): MqttOptions =>
  toldNames.every((name, at) => options[name] === told[at])
    ? options
    : { ...options, ...Object.fromEntries(toldNames.map((name, at) => [name, told[at]])) }

export interface MovedConnection {
  /** No activation of an earlier epoch takes the connection. */
  readonly epoch: number
  readonly clientId: string
  /** The number that the session has given to the connection. */
  readonly connection: number
  /** See `proofOf` of the authenticator. */
  readonly proof: string | undefined
  readonly version: ProtocolVersion
  readonly isBridge: boolean
  readonly authenticationMethod: string | undefined
  readonly keepAliveSeconds: number
  readonly connectExpirySeconds: number
  readonly packetSizeMax: number
  readonly problemInformation: boolean
  readonly told: Told
  readonly inboundAliases: ReadonlyArray<readonly [alias: number, topic: string]>
  /** The broker sets its own aliases anew, which the client must accept [MQTT5 3.3.2.3.4]. */
  readonly outboundAliasMaximum: number
  readonly histories: ReadonlyArray<HistorySubscription> | undefined
  readonly counts: readonly [messagesIn: number, bytesIn: number, messagesOut: number, bytesOut: number]
}
