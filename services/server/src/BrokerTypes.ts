/**
 * The types of `startBroker` and of messages inside a program. This module imports nothing, so a project needs no types of Effect for it.
 */

/** Keys of docs/reference/configuration.md. A key that would have no effect is refused when the broker starts. */
export type BrokerSettings = { readonly [key: `${"mqtt" | "kafka" | "amqp" | "limits" | "storage"}.${string}`]: unknown }

export interface ReceivedMessage {
  readonly topic: string
  /** A copy that belongs to the subscriber. */
  readonly payload: Buffer
  readonly qos: 0 | 1 | 2
  /** Whether it is a retained message that was stored before the subscription began. */
  readonly retain: boolean
  /** The publisher's client id, which is `$code` for the program itself. */
  readonly publisher: string
  /** MQTT's properties and AMQP's headers, named as in docs/concepts/between-protocols.md. */
  readonly headers: ReadonlyArray<{ readonly name: string; readonly value: string | Uint8Array | undefined }>
}

export interface PublishOptions {
  /** Default 1, with which the call completes once the message is stored for all persistent sessions. */
  readonly qos?: 0 | 1
  readonly retain?: boolean
  readonly headers?: Readonly<Record<string, string | Uint8Array>>
}

export interface SubscribeOptions {
  /** The memory that unread messages may take. Default 64 MiB. */
  readonly bufferBytesMax?: number
  /**
   * With `pause`, the default, a half-full buffer pauses the MQTT and AMQP clients that publish matching messages, and the subscription fails
   * if the buffer fills nevertheless. With `drop`, no client is ever paused, and new messages are dropped while the buffer is full.
   */
  readonly whenSlow?: "pause" | "drop"
}

/** Leaving a `for await` loop closes the subscription. */
export interface Subscription extends AsyncIterable<ReceivedMessage> {
  /** Ends the loop, and discards the unread messages. */
  close(): void
}

export interface BrokerClient {
  readonly protocol: BrokerProtocol
  /** For AMQP, the name of the connection. Only MQTT makes it unique. */
  readonly clientId: string
  readonly user: string | undefined
  readonly address: string
}

export interface LoginAttempt extends BrokerClient {
  /** The password as text. If its bytes are not UTF-8, this is a placeholder that equals no other password. */
  readonly password: string | undefined
  /** The password as the client sent it. */
  readonly passwordBytes?: Buffer | undefined
  /** The common name of a verified certificate. It is also the `user` of a client that has sent no password. */
  readonly certificateCommonName: string | undefined
}

/** Each right is a list of MQTT filters, or a synchronous function. A right that is left out allows nothing. */
export interface ClientRights {
  readonly publish?: ReadonlyArray<string> | ((topic: string) => boolean)
  readonly subscribe?: ReadonlyArray<string> | ((filter: string) => boolean)
}

/** Its methods count only until `intercept` has finished. See docs/reference/interceptors.md. */
export interface InterceptedMessage {
  /** The topic as it was published, also after a change of the key. */
  readonly topic: string
  readonly payload: Buffer | undefined
  header(name: string): string | undefined
  change(change: {
    readonly key?: string | Uint8Array
    readonly payload?: string | Uint8Array
    readonly headers?: Readonly<Record<string, string | Uint8Array | undefined>>
  }): void
  refuse(code: "invalid" | "denied", reason: string): void
  /** Gives the message to an async function instead of routing it. The publisher is acknowledged when the function has resolved. */
  divert(reason: string, handle: () => Promise<unknown>): void
}

export type BrokerProtocol = "mqtt" | "kafka" | "amqp"

export interface MessageSender {
  readonly protocol: BrokerProtocol
  readonly clientId: string
  readonly user: string | undefined
}

export interface BrokerOptions {
  /** The protocols that get listeners. Default `["mqtt"]`. With an empty list, the broker opens no port. */
  readonly protocols?: ReadonlyArray<BrokerProtocol>
  /** Where the data is stored. By default, it stays in memory. */
  readonly directory?: string
  readonly settings?: BrokerSettings
  /** The lowest level that is logged to the standard error. Default `warn`. */
  readonly logLevel?: "debug" | "info" | "warn" | "error" | "none"
  /** Only `true` admits the client. Without this function, the broker admits all clients and listens only on the loopback address. */
  readonly authenticate?: (attempt: LoginAttempt) => boolean | Promise<boolean>
  /** Called after each login. The rights last until the client logs in again. By default, clients may do everything. */
  readonly authorize?: (client: BrokerClient) => ClientRights | Promise<ClientRights>
  /** Sees each message of a client before it is routed. The connection waits for a promise, for 10 s at most. */
  readonly intercept?: (message: InterceptedMessage, sender: MessageSender) => unknown
  /** Called for each connection that has logged in. A Kafka client may open several. */
  readonly onConnect?: (client: BrokerClient) => unknown
  /** Called when such a connection has ended. MQTT gives a reason such as `normal` or `keepalive_timeout`, and the others give `closed`. */
  readonly onDisconnect?: (client: BrokerClient, reason: string) => unknown
}

export interface RunningBroker {
  /** The ports that were bound, by the name of the listener, such as `mqtt.tcp`. */
  readonly ports: Readonly<Record<string, number>>
  publish(topic: string, payload: string | Uint8Array, options?: PublishOptions): Promise<void>
  /** Resolves once the subscription is in place. It yields the retained messages first. */
  subscribe(filter: string, options?: SubscribeOptions): Promise<Subscription>
  /** Closes all connections and releases the directory. Each subscription ends after its unread messages. */
  stop(): Promise<void>
}
