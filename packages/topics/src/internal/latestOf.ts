/**
 * Opening a shard sets its options. A reader or writer that has kept a `Topic` must open with its latest version, or an earlier retention returns.
 */
import { topicOf } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"

export const latestOf = (topic: Topic): Effect.Effect<Topic> =>
  Effect.map(Effect.serviceOption(Metadata), (metadata) => {
    const latest = Option.isSome(metadata) ? topicOf(metadata.value.image(), topic.tenant, topic.name) : undefined
    return latest?.topicId === topic.topicId ? latest : topic
  })
