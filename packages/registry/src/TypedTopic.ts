/**
 * A stored topic whose messages an Effect `Schema` describes, for code that runs inside a composition. docs/reference/schemas.md has an example.
 *
 * Opening it registers the encoded side as the JSON Schema of `<name>-value`, creates the topic, and binds the two, so that clients of
 * every protocol are held to the same type.
 */
import { BrokerPublisher, type PublishFailure } from "@effectmq/messaging/publisher/BrokerPublisher"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { TopicRecord } from "@effectmq/topics/TopicReader"
import type { Controller } from "@effectmq/metadata/Controller"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { bindingName, type Framing, schemaBindings } from "@effectmq/schemas/metadata/Registry"
import * as JsonCodec from "@effectmq/schemas/record/JsonCodec"
import { jsonSchemaOf, strictJsonSchemaOf } from "@effectmq/schemas/record/jsonSchemaOf"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type { Codec, SchemaError } from "effect/Schema"
import * as Stream from "effect/Stream"
import { framed } from "./payloads/Frame.js"
import { ensureTopic, subscription, type TopicSettings } from "./subscription.js"
import { type RegistryError, refusal } from "./RegistryError.js"
import * as SchemaRegistry from "./SchemaRegistry.js"

export class PublishFailed extends Data.TaggedError("PublishFailed")<PublishFailure> {
  override get message(): string {
    return this.reason
  }
}

export interface TypedTopicOptions<A> extends TopicSettings {
  readonly tenant?: string
  /** Messages with equal keys stay in order. */
  readonly key?: (value: A) => string
  /** Default `bare`: plain JSON. With `id`, Confluent's JSON deserializers read it. */
  readonly framing?: Framing
}

export interface Delivery<A> {
  readonly value: A
  readonly key: string | undefined
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  /** Records may be acknowledged in any order. Unacknowledged records are delivered again to the group's next subscription. */
  readonly ack: Effect.Effect<void>
}

export interface SubscribeOptions<E = never> {
  /** Default: all partitions of the topic, also those that are added later. Within a group, only one subscription at a time may read a partition. */
  readonly partitions?: ReadonlyArray<number>
  /** The stream waits while this many records of a partition are not acknowledged. Default 10,000. */
  readonly unacknowledgedMax?: number
  /**
   * Handles a record that the Schema refuses, which is acknowledged afterwards. Without it the record's partition waits at that record, so
   * that a subscription with a newer Schema gets it, and the log has an error.
   */
  readonly onInvalid?: (record: TopicRecord, error: SchemaError) => Effect.Effect<void, E>
}

export interface TypedTopic<A> {
  readonly subject: string
  /** The id of this Schema in the registry. */
  readonly schemaId: number
  /** Completes when the message is durable. */
  publish(value: A): Effect.Effect<void, SchemaError | PublishFailed>
  /** Delivers at least once, starting at the group's position. A new group starts at the first record. Tombstones are skipped. */
  subscribe<E = never>(group: string, options?: SubscribeOptions<E>): Stream.Stream<Delivery<A>, E | StorageError | MetadataError>
}

type Needs = Metadata | Controller | BrokerPublisher | ShardEngines

/** Fails with `IncompatibleSchema` where the Schema has changed in a way that the subject does not allow. */
export const open = <A, I>(
  name: string,
  schema: Codec<A, I>,
  options: TypedTopicOptions<A> = {}
): Effect.Effect<TypedTopic<A>, RegistryError | MetadataError, Needs> =>
  Effect.gen(function* () {
    const { framing = "bare", key, tenant = defaultTenant, ...settings } = options
    const context = yield* Effect.context<Needs>()
    const publisher = yield* BrokerPublisher
    const subject = `${name}-value`
    const text = yield* Effect.try({
      try: () => jsonSchemaOf(schema),
      catch: (error) => refusal("InvalidSchema", `the Schema has no JSON form: ${(error as Error).message}`)
    })
    const { id } = yield* SchemaRegistry.register(tenant, subject, { type: "JSON", schema: text, isLenient: true }).pipe(
      // A subject with the level FORWARD or FULL cannot be widened. It keeps the version that an earlier release registered.
      Effect.catchTag("RegistryError", (error) =>
        Effect.mapError(SchemaRegistry.find(tenant, subject, { type: "JSON", schema: strictJsonSchemaOf(schema) }), () => error)
      )
    )
    yield* ensureTopic(tenant, name, settings)
    const target = { target: "topic", name } as const
    if (Definitions.get((yield* Metadata).image(), schemaBindings, tenant, bindingName(target)) === undefined) {
      yield* SchemaRegistry.bind(tenant, { ...target, subject, onInvalid: "refuse" })
    }
    const { decode, encode } = JsonCodec.make(schema)

    const publish = (value: A) =>
      Effect.flatMap(encode(value), (json) =>
        awaitCallback<void, PublishFailed>((resume) => {
          const payload = framing === "id" ? framed(id, json) : json
          const destination = { to: "topic", topic: name, key: key?.(value) } as const
          publisher.publish({ tenant, clientId: "$code" }, destination, { payload, headers: [], isDurable: true }, (failure) =>
            resume(failure === undefined ? Effect.void : Effect.fail(new PublishFailed(failure)))
          )
        })
      )

    const wait = ({ offset, partition }: TopicRecord, { message }: SchemaError) =>
      Effect.logError("a record is not of its topic's type; its partition waits for a subscription that can read it").pipe(
        Effect.annotateLogs({ topic: name, partition, offset, reason: message })
      )

    const subscribe = <E>(group: string, { onInvalid, ...reading }: SubscribeOptions<E> = {}) => {
      const deliver = (record: TopicRecord, ack: Effect.Effect<void>): Effect.Effect<Delivery<A> | "skip" | "stop", E> => {
        const { offset, partition, timestampMs, value } = record
        if (value === undefined) return Effect.as(ack, "skip")
        return Effect.matchEffect(decode(value), {
          onSuccess: (decoded) =>
            Effect.succeed({ value: decoded, key: record.key?.toString(), partition, offset, timestampMs, ack }),
          onFailure: (error) =>
            onInvalid === undefined
              ? Effect.as(wait(record, error), "stop" as const)
              : Effect.as(Effect.andThen(onInvalid(record, error), ack), "skip" as const)
        })
      }
      return Stream.provideContext(subscription({ tenant, name, group, engine: settings.engine, ...reading }, deliver), context)
    }
    return { subject, schemaId: id, publish, subscribe }
  })
