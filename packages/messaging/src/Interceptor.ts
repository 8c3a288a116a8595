/**
 * The port through which a deployment sees every message that enters the broker, and passes, changes, diverts or refuses it. It comes after
 * rights and limits, and before routing. docs/composing.md has an example.
 *
 * Synchronous, like the `Authorizer`: an adapter answers from memory.
 */
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

/** The properties that all messages of a batch share. */
export interface MessageSource {
  readonly tenant: string
  /** The kind of its destination. Every stored topic is `kafka`. */
  readonly protocol: "mqtt" | "kafka" | "amqp"
  /** The protocol that the client spoke, where that differs: `rocketmq`. */
  readonly clientProtocol?: string | undefined
  /** A delayed message is intercepted when it is received, a will when it is published, and a dead letter when it leaves its queue. */
  readonly cause: "publish" | "delayed" | "will" | "dead-letter"
  /** The MQTT topic, the Kafka topic or the AMQP exchange. */
  readonly destination: string
  /** Empty for a dead letter. */
  readonly clientId: string
  readonly user: string | undefined
  /** The broker itself passes on a message that has entered before. Only interceptors with `guardsDestinations` see it. */
  readonly isForwarded?: boolean | undefined
  /** The message did not arrive over a connection, so the broker has chosen `clientId`. This is set only for `appliesTo`. */
  readonly isFromBroker?: boolean | undefined
}

export interface MessageChange {
  readonly key?: string | Uint8Array
  readonly payload?: string | Uint8Array
  /** Each replaces all headers of its name; undefined removes them. The others stay as they are. */
  readonly headers?: Readonly<Record<string, string | Uint8Array | undefined>>
}

/** The destinations that an AMQP message would reach through the current bindings. */
export interface MessageReach {
  /** Includes the exchange that the message is published to. */
  readonly exchanges: ReadonlyArray<string>
  /** The topics of the streams among its queues. */
  readonly topics: ReadonlyArray<string>
  /** The message comes from the MQTT topics, so `amq.topic` does not deliver it to their subscribers again. */
  readonly skipsSubscribers?: boolean | undefined
}

/**
 * One message, which is decoded on demand and includes the changes made so far. Its buffers are valid only during the call, and must not
 * be modified.
 */
export interface MessageView {
  /** The MQTT topic, the key of the record, or the routing key. */
  readonly key: Buffer | undefined
  /** The MQTT topic that is derived from the key. For a Kafka topic without an MQTT filter, it is the name of that topic. */
  readonly topic: string
  /** undefined for a tombstone. */
  readonly payload: Buffer | undefined
  /** In the vocabulary of `@effectmq/schemas/record/Headers`. */
  readonly headers: ReadonlyArray<RecordHeader>
  /** The QoS and the retain flag with which an MQTT message was published. Other messages have neither. */
  readonly qos?: 0 | 1 | 2 | undefined
  readonly retain?: boolean | undefined
  /** Whether the message deletes its key, as a record without a value or an empty retained message does. */
  readonly isTombstone: boolean
  /**
   * Present if the same message can be passed again, as a dead letter or a retry at QoS 2 can. It is the same in every attempt, so a `store`
   * of `divert` can recognise a repeat by it.
   */
  readonly sourceId?: string | undefined
  /** Returns undefined unless this is an AMQP message. */
  reach(): MessageReach | undefined
  /** The value of the first header with that name, as text. */
  header(name: string): string | undefined
  /** Changes the message. The result is checked again against the publisher's rights and the limits. */
  change(change: MessageChange): void
  /**
   * `reason` goes to the log, and to the publisher where its protocol has room for it. Kafka refuses the whole batch.
   * If `reason` can quote the message, give a `summary`, which the log gets in its place.
   */
  refuse(code: "invalid" | "denied", reason: string, summary?: string): void
  /**
   * The message is not routed, and later interceptors do not see it. `store` is called unless the batch is refused. The publisher gets
   * an acknowledgement when its promise resolves, and an error when it rejects. Copy the bytes that `store` needs before `intercept`
   * returns.
   */
  divert(reason: string, store: () => Promise<unknown>): void
}

export interface MessageBatch extends MessageSource {
  /** For Kafka, the records of one batch, or a part of a large batch. For the other protocols, a single message. */
  readonly messages: ReadonlyArray<MessageView>
}

export interface Interceptor {
  /** For the log. */
  readonly name: string
  /** Lower ones run first; default 0. Schemas are checked at 100. */
  readonly order?: number
  /** It also sees forwarded messages, once for each exchange and topic that they are about to enter. It must not change those. */
  readonly guardsDestinations?: boolean
  /**
   * An optimisation for an interceptor that looks only at headers whose name contains this text. Protocols may let other messages bypass
   * it without decoding them. It does not see an AMQP message again for each key in CC and BCC, so do not use it for access checks.
   */
  readonly onlyWithHeader?: string
  /** Called for every message, or once for the MQTT or AMQP messages that are read together. While all interceptors return false, messages skip the pipeline. Default: always active. */
  isActive?(): boolean
  /** Called for each batch before anything is decoded. By default, the interceptor sees all batches. */
  appliesTo?(source: MessageSource): boolean
  /** For an interceptor that may take long for one message. A Kafka batch is then passed in shorter runs, with other work between them. */
  runLengthMax?(source: MessageSource): number
  /** Messages that it neither changes nor refuses pass unchanged. If it throws, the batch is refused. */
  intercept(batch: MessageBatch): undefined
  /** `intercept` only changes or refuses messages, and neither counts, logs nor stores: the route explorer may run it. */
  readonly isPure?: boolean
  /**
   * The route explorer calls this instead of `intercept`. It reports what would happen, without side effects. Here, an undefined payload
   * means that the payload is unknown.
   */
  explain?(source: MessageSource, message: MessageView): ReadonlyArray<Finding>
}

/** An interceptor that fails here counts as active. The pipeline asks it again for each message, and then logs and refuses. */
export const isActive = (one: Interceptor): boolean => {
  try {
    return one.isActive?.() !== false
  } catch {
    return true
  }
}

export interface Finding {
  /** The name of the check, such as `schema readings`. */
  readonly name: string
  /** `stops`: the message is not routed. `unknown`: it depends on the payload. */
  readonly verdict: "passes" | "stops" | "unknown"
  readonly reason: string
  /** The stored topic to which it is diverted. */
  readonly deadLetterTopic?: string | undefined
}

/** Each has a Tag of its own, so that Layers that are merged do not replace each other. */
const keyPrefix = "@effectmq/messaging/Interceptor/"

/** Adds an interceptor to all Layers above. One of the same name is replaced. */
export const layer = (interceptor: Interceptor): Layer.Layer<never> => layerEffect(Effect.succeed(interceptor))

/** Like `layer`, for an interceptor that needs services or a scope. */
export const layerEffect = <E, R>(make: Effect.Effect<Interceptor, E, R>) =>
  Layer.effectContext(
    Effect.map(
      make,
      (one): Context.Context<never> => Context.make(Context.Service<never, Interceptor>(keyPrefix + one.name), one)
    )
  )

/** The provided interceptors, in the order in which they run: by `order`, then by name. */
export const all: Effect.Effect<ReadonlyArray<Interceptor>> = Effect.map(Effect.context<never>(), ({ mapUnsafe }) =>
  [...mapUnsafe.keys()]
    .filter((key) => key.startsWith(keyPrefix))
    .sort()
    .map((key) => mapUnsafe.get(key) as Interceptor)
    .sort((left, right) => (left.order ?? 0) - (right.order ?? 0))
)
