/**
 * The types of `startBroker` and of messages inside a program. This module imports only from Node, so a project needs no types of Effect for it.
 */
import type { IncomingMessage } from "node:http"
import type { Duplex } from "node:stream"

/** Keys of docs/reference/configuration.md. A key that would have no effect is refused when the broker starts. */
export type BrokerSettings = { readonly [key: `${"mqtt" | "kafka" | "amqp" | "limits" | "storage"}.${string}`]: unknown }

export interface ReceivedMessage {
  readonly topic: string
  /** A copy that belongs to the subscriber. */
  readonly payload: Buffer
  readonly qos: 0 | 1 | 2
  /** Whether it is a retained message that was stored before the subscription began. See also `retainAsPublished`. */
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
  /** As in MQTT 5: `retain` is also true for a new message that was published with the retain flag. Default false. */
  readonly retainAsPublished?: boolean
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
  /** The HTTP request of an MQTT client that came over WebSocket, or that was given to `handle` with a request. */
  readonly request?: IncomingMessage | undefined
}

/** Selects the connected clients that have all of these values. A client from `clients` selects itself, and Kafka connections like it. */
export type ClientSelector = Partial<BrokerClient>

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
  /** The QoS of an MQTT message. Other messages have none. */
  readonly qos?: 0 | 1 | 2 | undefined
  /** Whether an MQTT message has the retain flag. */
  readonly retain?: boolean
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

export type ListenerName =
  `mqtt.${"tcp" | "tls" | "ws" | "wss" | "quic"}` | `kafka.${"tcp" | "tls"}` | `amqp.${"tcp" | "tls" | "ws" | "wss"}`

/** These options of Node's `tls.createServer`, with their content in PEM. */
export interface BrokerTls {
  readonly cert: string | Uint8Array
  readonly key: string | Uint8Array
  readonly passphrase?: string
  readonly ca?: string | Uint8Array | ReadonlyArray<string | Uint8Array>
  readonly crl?: string | Uint8Array | ReadonlyArray<string | Uint8Array>
  readonly requestCert?: boolean
  /** With false, clients without a certificate are admitted to the login. An invalid certificate is always refused. */
  readonly rejectUnauthorized?: boolean
  readonly minVersion?: "TLSv1.2" | "TLSv1.3"
}

export interface BrokerOptions {
  /** The ports to open, by the name of the listener. The broker opens no others. It replaces `protocols`, and the settings of ports. */
  readonly listen?: { readonly [Name in ListenerName]?: number }
  /** The certificate of the TLS listeners in `listen`. It replaces the settings that name files. */
  readonly tls?: BrokerTls
  /** Refuses the arguments and settings that have no effect. By default, they are logged as warnings. */
  readonly strict?: boolean
  /** The protocols that get their default listeners. Default `["mqtt"]`. With an empty list, the broker opens no port. */
  readonly protocols?: ReadonlyArray<BrokerProtocol>
  /** Where the data is stored. By default, it stays in memory. */
  readonly directory?: string
  readonly settings?: BrokerSettings
  /** The lowest level that is logged to the standard error. Default `warn`. */
  readonly logLevel?: "debug" | "info" | "warn" | "error" | "none"
  /** Only `true` admits the client. Without this function, the broker admits all clients and listens only on the loopback address. */
  readonly authenticate?: (attempt: LoginAttempt) => boolean | Promise<boolean>
  /** Called after each login. The rights last until `reauthorize` or the next login. By default, clients may do everything. */
  readonly authorize?: (client: BrokerClient) => ClientRights | Promise<ClientRights>
  /** Sees each message of a client before it is routed. The connection waits for a promise, for 10 s at most. */
  readonly intercept?: (message: InterceptedMessage, sender: MessageSender) => unknown
  /** Called for each connection that has logged in. A Kafka client may open several. */
  readonly onConnect?: (client: BrokerClient) => unknown
  /** Called when such a connection has ended. MQTT gives a reason such as `normal` or `keepalive_timeout`, and the others give `closed`. */
  readonly onDisconnect?: (client: BrokerClient, reason: string) => unknown
  /** Called for each filter that an MQTT client has subscribed to, with the QoS that was granted. */
  readonly onSubscribe?: (client: BrokerClient, filter: string, qos: 0 | 1 | 2) => unknown
  /** Called for each subscription that an MQTT client has ended with UNSUBSCRIBE. */
  readonly onUnsubscribe?: (client: BrokerClient, filter: string) => unknown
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

/** The result of `startBroker`. */
export interface EmbeddedBroker extends RunningBroker {
  /** Serves MQTT on a socket or another stream of bytes, which the broker then owns. `request` is passed on to `authenticate`. */
  handle(stream: Duplex, request?: IncomingMessage): void
  /** Serves MQTT over WebSocket for the `upgrade` event of an HTTP server, on any path. */
  handleUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void
  /** The connections that have logged in. */
  clients(): Array<BrokerClient>
  /**
   * Ends the selected connections, and returns their number. It also refuses the selected logins that are under way. Persistent sessions
   * stay, and the clients may connect again.
   */
  disconnect(selector: ClientSelector): number
  /**
   * Calls `authorize` again for the selected clients, or for all, including those that are connecting, and resolves once the new rights
   * apply. An MQTT client that may no longer have one of its subscriptions is disconnected, and so is a client for which `authorize` fails.
   */
  reauthorize(selector?: ClientSelector): Promise<void>
}
