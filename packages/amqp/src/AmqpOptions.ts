/**
 * How AMQP connections behave, as plain data.
 */
import { rabbitProfile } from "@effectmq/schemas/RabbitProfile"

export interface AmqpOptions {
  /** Clients switch features by these two, so that they name the RabbitMQ that this broker behaves like. */
  readonly product: string
  readonly version: string
  /** As `version`, for clients of AMQP 1.0. Absent: that of `rabbitProfile`. */
  readonly version10?: string | undefined
  /** Told to clients of AMQP 1.0. Absent: `effectmq`. */
  readonly nodeName?: string | undefined
  /** Who it really is. */
  readonly platform: string
  /** Of a frame, in bytes; a client may ask for less, down to 4096. */
  readonly frameMax: number
  readonly channelMax: number
  readonly heartbeatSeconds: number
  /** Of a message's body. */
  readonly messageSizeMax: number
  /** Publishes and acknowledgements that one transaction may hold, in bytes. */
  readonly transactionBytesMax: number
  /** The limit on the consumers of a connection, and on its links in AMQP 1.0. Default 20,000. */
  readonly consumersPerConnectionMax?: number | undefined
  /** The limit on the stream consumers of a connection, and on its links from streams in AMQP 1.0. Default 1,000. */
  readonly streamConsumersPerConnectionMax?: number | undefined
  /** The limit on the open transactions of a connection of AMQP 1.0. Default 10,000. */
  readonly transactionsPerConnectionMax?: number | undefined
  /** The limit on the unacknowledged deliveries of a channel, or of a connection of AMQP 1.0. Default 1,000,000. */
  readonly unacknowledgedMax?: number | undefined
  /** The limit on the replies that wait for credit on a link of AMQP 1.0. Default 1,000. */
  readonly waitingRepliesMax?: number | undefined
  /** The limit on the events that wait to be published. It is read once, at the start. Default 20,000. */
  readonly waitingEventsMax?: number | undefined
  /** Of a virtual host. It may have as many transient exchanges, and five times as many transient bindings. Default 100,000. */
  readonly transientQueuesMax?: number | undefined
  /** Of the arguments of all objects of a virtual host, after decoding. Default 64 MiB. */
  readonly argumentBytesMax?: number | undefined
  /** The mechanism ANONYMOUS is offered: whoever takes it is judged as a client without a name. */
  readonly anonymous: boolean
  /** False: EXTERNAL is not offered to a client with a certificate, because a certificate names nobody here. */
  readonly external?: boolean | undefined
  /** Every return of a message counts towards the delivery limit, not only a failure such as basic.reject. */
  readonly nackCounts?: boolean | undefined
  /** The default consumer timeout of classic and quorum queues; 0 is no limit. Absent: only quorum queues have one. */
  readonly consumerTimeoutMs?: number | undefined
  /** Where a cluster puts new queues; `balanced` where it is missing. */
  readonly queueLocator?: "balanced" | "client-local" | "home" | undefined
  /** Whether the virtual host `/` has the exchange `amq.rabbitmq.event`. It is read once, at the start. */
  readonly hasEvents?: boolean | undefined
  /** In the names of connections. Absent: 1. */
  readonly nodeId?: number | undefined
  /** The virtual host `/`. */
  readonly defaultTenant: string
}

export const defaultAmqpOptions: AmqpOptions = {
  product: "RabbitMQ",
  version: rabbitProfile.version,
  platform: "EffectMQ",
  frameMax: rabbitProfile.frameMax,
  channelMax: rabbitProfile.channelMax,
  heartbeatSeconds: rabbitProfile.heartbeatSeconds,
  messageSizeMax: rabbitProfile.messageBytesMax,
  nackCounts: rabbitProfile.countsEveryReturn,
  transactionBytesMax: 128 * 1024 * 1024,
  anonymous: false,
  defaultTenant: "default"
}

/** What every client must be able to take [AMQP 4.2.3]. */
export const frameMin = 4096
