/**
 * Where the client connects, and how it authenticates.
 */
import type { ConnectionOptions } from "node:tls"
import type * as Duration from "effect/Duration"
import type { Effect } from "effect/Effect"
import type { Redacted } from "effect/Redacted"
import type { ClientError, SchemaRejected } from "./ClientError.js"

export interface Login {
  readonly username: string
  readonly password: string | Redacted<string>
  /** Default: the tenant of the listener. */
  readonly tenant?: string
  /** The SASL mechanism for Kafka. Default `plain`. */
  readonly mechanism?: "plain" | "scram-sha-256" | "scram-sha-512"
}

/** Registers a JSON Schema as a version of a subject. */
export type RegisterSchema = (subject: string, jsonSchema: string) => Effect<void, ClientError | SchemaRejected>

export interface ClientOptions {
  /** `host:port` of one or more Kafka listeners. Topics need it. */
  readonly kafka?: string | ReadonlyArray<string>
  /** `host:port` of one or more AMQP listeners. Work queues and endpoints need it. */
  readonly amqp?: string | ReadonlyArray<string>
  /** The URL of the schema registry on one or more nodes. With `false`, schemas are not registered. */
  readonly registry: string | ReadonlyArray<string> | RegisterSchema | false
  readonly login?: Login
  /** `true` trusts the system's authorities. Without a `login`, a client certificate is the login. */
  readonly tls?: boolean | Pick<ConnectionOptions, "ca" | "cert" | "key" | "passphrase" | "servername">
  /** The name under which the broker lists the connections. Default `effectmq-client`. */
  readonly clientId?: string
  /** How long an operation is retried before it fails with `Unavailable`. Default 30 seconds. */
  readonly timeout?: Duration.Input
}

export interface SchemaOptions {
  /** `false` does not register the `Schema`, for example in a reader that declares only some of the fields. */
  readonly register?: boolean
}
