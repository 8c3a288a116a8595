/**
 * A stored topic whose records a `Schema` describes. It is a Kafka topic with JSON values.
 */
import type * as Duration from "effect/Duration"
import type { Effect } from "effect/Effect"
import type { SchemaError } from "effect/Schema"
import type { Stream } from "effect/Stream"
import type { ExternalSpan } from "effect/Tracer"
import type { ClientError, InvalidRecord } from "./ClientError.js"
import type { SchemaOptions } from "./ClientOptions.js"

export interface TopicOptions<A> extends SchemaOptions {
  /** Records with equal keys go to the same partition, and stay in order. */
  readonly key?: (value: A) => string
  /** Used only if the topic has to be created. Default: the broker's. */
  readonly partitions?: number
  /** Used only if the topic has to be created. Default: the broker's. */
  readonly retention?: Duration.Input
  /** Further topic configs, such as `cleanup.policy`. Used only if the topic has to be created. */
  readonly configs?: Readonly<Record<string, string>>
}

export interface PublishOptions {
  /** Takes the place of the topic's `key` function. */
  readonly key?: string
  readonly headers?: Readonly<Record<string, string>>
}

export interface Delivery<A> {
  readonly value: A
  readonly key: string | undefined
  readonly headers: Readonly<Record<string, string>>
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  /** The publisher's span, for the option `parent` of `Effect.withSpan`. */
  readonly parent: ExternalSpan | undefined
  /** Records may be acknowledged in any order. The group's position never passes a record that is not acknowledged. */
  readonly ack: Effect<void>
}

/** An offset applies to every partition, or is given by partition; partitions that are left out start at their first record. */
export type StartPosition =
  "earliest" | "latest" | { readonly time: Date } | { readonly offset: number | Readonly<Record<number, number>> }

export interface SubscribeOptions {
  /** Where the group starts in a partition for which it has no position yet. Default `earliest`. */
  readonly from?: StartPosition
  /** The stream waits while this many records are not acknowledged. Default 10,000. */
  readonly unacknowledgedMax?: number
}

export interface InvalidRecordHandler<E, R> {
  /** Handles a record that does not decode. The record is acknowledged if this succeeds. */
  readonly onInvalid: (record: InvalidRecord) => Effect<void, E, R>
}

export interface Topic<A> {
  readonly name: string
  /** Completes when the record is durable. Concurrent calls share requests. */
  readonly publish: (value: A, options?: PublishOptions) => Effect<void, SchemaError | ClientError>
  /** Sends nothing unless all values encode. If it fails later, some of the records may be stored. */
  readonly publishBatch: (values: Iterable<A>, options?: PublishOptions) => Effect<void, SchemaError | ClientError>
  /**
   * Delivers at least once. The subscriptions of one group share the partitions. The stream reconnects for as long as it runs, and fails
   * at a record that does not decode unless `onInvalid` is given.
   */
  readonly subscribe: {
    <E = never, R = never>(
      group: string,
      options: SubscribeOptions & InvalidRecordHandler<E, R>
    ): Stream<Delivery<A>, ClientError | E, R>
    (group: string, options?: SubscribeOptions): Stream<Delivery<A>, ClientError | InvalidRecord>
  }
}
