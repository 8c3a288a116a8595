/**
 * Opening a shard sets its options. A reader or writer that has kept a `Topic` must open with its latest version, or an earlier retention returns.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import { TopicHandle } from "@effectmq/metadata/views/TopicHandle"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"

/** A composition without metadata has fixed topics. */
const optionalMetadata = Effect.map(Effect.serviceOption(Metadata), Option.getOrUndefined)

export const latestOf = (topic: Topic): Effect.Effect<Topic> =>
  Effect.map(optionalMetadata, (metadata) => (metadata === undefined ? topic : new TopicHandle(metadata, topic).latest))
