/**
 * What a server may decide within the protocol, as plain data. The configuration keys `mqtt.*` and `limits.*` map to it.
 */
import type { AutomaticSubscription } from "@effectmq/schemas/config/MqttFeatureKeys"
import { version } from "@effectmq/schemas/Version"
import type { QoS } from "@effectmq/messaging/messages/Message"
import type { RewriteRule } from "@effectmq/messaging/topics/core/TopicRewrite"
import { defaultPacketLimits } from "./codec/PacketLimits.js"
import type { QueueDrop } from "./sessions/core/SessionPorts.js"

export type { AutomaticSubscription }

/** A rate per second; 0 is no limit. */
export interface Rate {
  readonly messagesPerSecond: number
  readonly bytesPerSecond: number
}

export interface MqttOptions {
  /** As in `$SYS/brokers/<name>/...`. */
  readonly nodeName: string
  /** Of the software, as `$SYS` tells it. */
  readonly softwareVersion: string
  /** Tenant of the clients of these listeners. */
  readonly tenant: string
  /** Bytes; larger packets end the connection with 0x95. */
  readonly packetSizeMax: number
  /** User properties of one packet; more end the connection with 0x97. */
  readonly userPropertiesMax: number
  /** Memory for packets of which a part has come, of all connections together; past it such a connection ends with 0x97. */
  readonly unfinishedPacketsBytesMax: number
  /** QoS 1 and 2 publishes of a client that may be unacknowledged. */
  readonly receiveMaximum: number
  readonly maximumQos: QoS
  readonly retainAvailable: boolean
  readonly wildcardSubscriptionAvailable: boolean
  readonly sharedSubscriptionAvailable: boolean
  readonly subscriptionIdentifiersAvailable: boolean
  /** Topic aliases per connection and direction. */
  readonly topicAliasMaximum: number
  /** 4294967295: for ever. */
  readonly sessionExpirySecondsMax: number
  /** Persistent sessions of a tenant, connected or not; a client that would have one more is refused. */
  readonly persistentSessionsMax: number
  readonly keepAliveSecondsMax: number
  readonly inflightMax: number
  /** Bytes in flight to one client past which nothing more is sent to it. This limit, `waitingBytesMax` and `queueBytesMax` include the memory that keeps each message. */
  readonly inflightBytesMax: number
  /** Bytes that all connected clients together may leave unacknowledged before each is held to 64 KiB. */
  readonly waitingBytesMax: number
  readonly queueMax: number
  /** Bytes that wait in memory for one session. */
  readonly queueBytesMax: number
  readonly queueDrop: QueueDrop
  readonly topicLevelsMax: number
  /** Characters. */
  readonly topicLengthMax: number
  readonly clientIdLengthMax: number
  readonly subscriptionsPerClientMax: number
  /** The limit on the `$replay` subscriptions of one tenant in one shard group. Default 256. */
  readonly replaysMax?: number | undefined
  /** The limit on the `$replay` subscriptions of one connection. Default 16. */
  readonly replaysPerClientMax?: number | undefined
  /** Filters of one SUBSCRIBE or UNSUBSCRIBE; more end the connection with 0x97. */
  readonly filtersPerPacketMax: number
  /** Refuses client ids of 3.1 that are longer than 23 characters, as its text says [MQTT-3.1.3-5]. */
  readonly strictClientIds: boolean
  /** What a client gets as Response Information when it asks [MQTT5 3.2.2.3.15]; `%c` is its client id. undefined: nothing. */
  readonly responseInformation: string | undefined
  /** Bytes a connection may hold back while its CONNECT is judged. */
  readonly heldBytesMax: number
  readonly exclusiveEnabled: boolean
  readonly delayedEnabled: boolean
  readonly delayedSecondsMax: number
  readonly rewrite: ReadonlyArray<RewriteRule>
  readonly automaticSubscriptions: ReadonlyArray<AutomaticSubscription>
  readonly clientRate: Rate
  readonly tenantRate: Rate
  /** How often progress that nothing waits for is written. */
  readonly progressIntervalMs: number
  /** How often $SYS statistics are published; 0: never. */
  readonly sysIntervalMs: number
  readonly slowSubscribers: {
    readonly enabled: boolean
    readonly thresholdMs: number
    readonly countMax: number
    readonly windowSeconds: number
  }
}

export const defaultMqttOptions: MqttOptions = {
  nodeName: "effectmq",
  softwareVersion: version,
  tenant: "default",
  packetSizeMax: 1024 * 1024,
  userPropertiesMax: defaultPacketLimits.userPropertiesMax,
  unfinishedPacketsBytesMax: defaultPacketLimits.unfinishedBytesMax,
  receiveMaximum: 1024,
  maximumQos: 2,
  retainAvailable: true,
  wildcardSubscriptionAvailable: true,
  sharedSubscriptionAvailable: true,
  subscriptionIdentifiersAvailable: true,
  topicAliasMaximum: 64,
  sessionExpirySecondsMax: 7 * 86_400,
  persistentSessionsMax: 1_000_000,
  keepAliveSecondsMax: 65_535,
  inflightMax: 1024,
  inflightBytesMax: 16 * 1024 * 1024,
  waitingBytesMax: 512 * 1024 * 1024,
  queueMax: 10_000,
  queueBytesMax: 16 * 1024 * 1024,
  queueDrop: "oldest",
  topicLevelsMax: 128,
  topicLengthMax: 4096,
  clientIdLengthMax: 1024,
  subscriptionsPerClientMax: 10_000,
  filtersPerPacketMax: defaultPacketLimits.filtersMax,
  strictClientIds: false,
  responseInformation: undefined,
  heldBytesMax: 1024 * 1024,
  exclusiveEnabled: true,
  delayedEnabled: true,
  delayedSecondsMax: 42_949_670,
  rewrite: [],
  automaticSubscriptions: [],
  clientRate: { messagesPerSecond: 0, bytesPerSecond: 0 },
  tenantRate: { messagesPerSecond: 0, bytesPerSecond: 0 },
  progressIntervalMs: 1000,
  sysIntervalMs: 10_000,
  slowSubscribers: { enabled: true, thresholdMs: 500, countMax: 10, windowSeconds: 300 }
}
