/**
 * The types of the test broker. This module imports nothing, so tests can use it without the types of Effect.
 */

export interface TestBrokerOptions {
  /**
   * Your own parts: the options of `Presets.server`, as the module of `effectmq start --parts` exports them. The test broker is then the
   * whole server, in a temporary directory, and serves Kafka and AMQP unless you turn them off.
   */
  readonly parts?: object
  /** The file of `effectmq apply`, as a path, a file URL or its content. The test broker is then the whole server, as with `parts`. */
  readonly apply?: string | object
  /** The MQTT port on 127.0.0.1. By default, the system chooses a free port. */
  readonly port?: number
  /** Passwords by user name. By default, every client may connect. */
  readonly users?: Readonly<Record<string, string>>
  /** Whether Kafka clients are served too. */
  readonly kafka?: boolean
  /** Whether AMQP 0.9.1 clients are served too. */
  readonly amqp?: boolean
  /** The Kafka port on 127.0.0.1. Setting it serves Kafka, unless `kafka` is false. */
  readonly kafkaPort?: number
  /** The AMQP port on 127.0.0.1. Setting it serves AMQP, unless `amqp` is false. */
  readonly amqpPort?: number
  /**
   * The protocols' keys of docs/reference/configuration.md, except those for listeners, tenants and engines. With
   * `"kafka.groups.initialDelayMs": 0`, a consumer group forms at once instead of after three seconds.
   */
  readonly settings?: { readonly [key: `${"mqtt" | "kafka" | "amqp"}.${string}`]: unknown }
}

export interface PublishedMessage {
  readonly topic: string
  readonly payload: Buffer
  readonly qos: 0 | 1 | 2
  readonly retain: boolean
  /** Client id of the publisher. */
  readonly publisher: string
}

export interface TestBrokerService {
  readonly port: number
  /** For instance `mqtt://127.0.0.1:49152`. */
  readonly url: string
  /** For Kafka clients, for instance `127.0.0.1:49153`; empty where they are not served. */
  readonly kafka: string
  /** For AMQP clients, for instance `amqp://127.0.0.1:49154`; empty where they are not served. */
  readonly amqpUrl: string
  /** The admin API and `/metrics`, for instance `http://127.0.0.1:49155`. It is empty unless the test broker is the whole server. */
  readonly adminUrl: string
  /** The token of that API. */
  readonly adminToken: string
  /**
   * The messages published over MQTT and to `amq.topic`, oldest first, optionally only those that match a filter. The newest 100,000 are
   * kept.
   */
  published(filter?: string): ReadonlyArray<PublishedMessage>
  /** Resolves as soon as the given number of matching messages have been published. With `timeoutMs`, it rejects after that time. */
  waitFor(filter: string, count?: number, options?: { readonly timeoutMs?: number }): Promise<ReadonlyArray<PublishedMessage>>
  /**
   * Stops the broker, and starts it again on the same ports with the same data. The ports are closed while `whileStopped` runs. Resolves once
   * clients can connect.
   */
  restart(whileStopped?: () => unknown): Promise<void>
  /** Moves the broker's clock: expiry, delayed messages, ends of sessions and wills that fall due happen at once. */
  advance(milliseconds: number): Promise<void>
}

export interface RunningTestBroker extends TestBrokerService {
  /** Ends every connection and forgets everything. */
  stop(): Promise<void>
}
