/**
 * The port through which the broker itself publishes to any protocol's destination: for rules, connectors and dead letters.
 *
 * Invariants
 * - A message takes the way of a client's: rights, interceptors, routing. It never leaves the tenant of its sender.
 * - `publish` only queues the message, so it may be called from an interceptor or from routing. `done` follows once, on a later tick.
 * - `done` without a failure means that the message is as durable as its destination makes it.
 */
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import type { Permissions } from "@effectmq/security/Authorizer"
import * as Context from "effect/Context"
import type { QoS } from "../messages/Message.js"
import type { Refusal } from "../pipeline/Draft.js"

export type Destination =
  | {
      readonly to: "mqtt"
      readonly topic: string
      readonly retain?: boolean | undefined
      /** In place of the QoS that `isDurable` stands for. */
      readonly qos?: QoS | undefined
      readonly expirySeconds?: number | undefined
    }
  /** A stored topic. Keys are partitioned as Kafka's Java client does it, unless `partition` names one that the topic has. */
  | {
      readonly to: "topic"
      readonly topic: string
      readonly key?: string | Uint8Array | undefined
      readonly partition?: number | undefined
    }
  | ExchangeDestination

/** A queue is reached by the exchange "" and its name as the key. */
export interface ExchangeDestination {
  readonly to: "exchange"
  readonly exchange: string
  readonly routingKey: string
  /** A message that no queue takes fails as `invalid`. Only for a sender on the node that has the virtual host. */
  readonly isMandatory?: boolean | undefined
}

/**
 * AMQP's basic properties under their names in camel case. A header that JavaScript has no type for is `{ "!": type, value }`.
 * `bytesByName` has the bytes of the properties that are not UTF-8.
 */
export type AmqpProperties = Readonly<Record<string, unknown>>

/** Its bytes must not change until `done`. */
export interface Content {
  /** undefined: a tombstone in a topic, else empty. */
  readonly payload: Buffer | undefined
  /** In the vocabulary of `@effectmq/schemas/record/Headers`. */
  readonly headers: ReadonlyArray<RecordHeader>
  /** QoS 1, or delivery mode 2. */
  readonly isDurable: boolean
  /** Of a record; absent: now. */
  readonly timestampMs?: number | undefined
  /** For an exchange, in place of `headers` and `isDurable`. */
  readonly amqp?: AmqpProperties | undefined
  /** From `sourceIdOf`, and the same for every attempt to publish this message. Stored topics and queues then store it once. */
  readonly sourceId?: string | undefined
}

export interface Sender {
  readonly tenant: string
  /** As interceptors and readers see it, for instance `$rule/alarms`. */
  readonly clientId: string
  readonly user?: string | undefined
  /** Absent: it may write everything in its tenant that a client could be allowed to. */
  readonly permissions?: Permissions | undefined
  /** As interceptors see a record for a stored topic. Absent: `publish`. */
  readonly cause?: "dead-letter" | undefined
  /** For the broker's own state, such as positions. */
  readonly skipsInterceptors?: boolean | undefined
}

export interface PublishFailure {
  /**
   * `unavailable`: storage or a node failed, or a queue is full; the message may have been stored all the same. `missing`: there is no such
   * topic, exchange or queue. The others will not pass by themselves.
   */
  readonly code: "unavailable" | "missing" | "denied" | "invalid"
  readonly reason: string
  /** The write was under way when storage failed, and may turn out to be stored. */
  readonly isOutcomeUnknown?: boolean | undefined
  /** With `denied`: the part of an AMQP address to which the sender can publish no message at all. */
  readonly deniedPart?: "exchange" | "routingKey" | undefined
}

export type PublishDone = (failure: PublishFailure | undefined) => void

/** A message that a queue has given out. It returns to the queue unless it is acknowledged before the consumer is cancelled. */
export interface QueueDelivery {
  readonly exchange: string
  readonly routingKey: string
  readonly content: Content
  acknowledge(): void
}

export interface QueueConsumer {
  readonly prefetch: number
  deliver(delivery: QueueDelivery): void
  /** Nothing more comes. */
  ended(reason: string): void
}

/** What AMQP offers of the virtual hosts that are on this node. */
export interface Exchanges {
  publish(sender: Sender, destination: ExchangeDestination, content: Content, done: PublishDone): void
  /** Answers how to cancel. */
  consume(tenant: string, queue: string, consumer: QueueConsumer): () => void
  /** Creates a durable queue unless there is one of that name. */
  declare(tenant: string, queue: string, done: PublishDone): void
}

export interface BrokerPublisherService {
  publish(sender: Sender, destination: Destination, content: Content, done: PublishDone): void
  /** Set by AMQP while it runs. */
  exchanges: Exchanges | undefined
  /** Set once the protocols have restored their subscriptions. Until then every publish is `unavailable`. */
  isStarted: boolean
}

/** Adapter: `NodePublisher.layer`. */
export class BrokerPublisher extends Context.Service<BrokerPublisher, BrokerPublisherService>()(
  "@effectmq/messaging/BrokerPublisher"
) {}

/** The failure of a publish that was not written. */
export const unavailable = (reason: string): PublishFailure => ({ code: "unavailable", reason, isOutcomeUnknown: false })

/** The failure of a publish whose write had begun. The caller must say whether it may turn out to be stored. */
export const writeFailed = (reason: string, { isOutcomeUnknown }: { readonly isOutcomeUnknown: boolean }): PublishFailure => ({
  code: "unavailable",
  reason,
  isOutcomeUnknown
})

/** Answers for a message that the pipeline has stopped. One that was diverted is done once it is stored. */
export const settleRefusal = ({ code, divert, reason }: Refusal, done: PublishDone): void => {
  if (divert === undefined) return done({ code: code === "denied" ? code : "invalid", reason })
  divert().then(
    () => done(undefined),
    () => done(unavailable("a diverted message was not stored"))
  )
}
