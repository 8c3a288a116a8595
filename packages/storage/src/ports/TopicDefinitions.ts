/**
 * What a topic is, kept beside its data by engines whose data outlive a cluster: so that another one can open them.
 */
import type * as Effect from "effect/Effect"
import type { StorageError } from "../StorageError.js"

export interface TopicDefinition {
  readonly tenant: string
  readonly topic: string
  /** Plain data, as whoever keeps it understands it. */
  readonly definition: unknown
}

export interface TopicDefinitions {
  readonly list: Effect.Effect<ReadonlyArray<TopicDefinition>, StorageError>
  /** Replaces what there is. */
  put(definition: TopicDefinition): Effect.Effect<void, StorageError>
  /** Whether any partition of the topic is stored. */
  hasShards?(tenant: string, topic: string): Effect.Effect<boolean, StorageError>
  remove(tenant: string, topic: string): Effect.Effect<void, StorageError>
}
