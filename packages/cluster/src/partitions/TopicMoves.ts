/**
 * Topics whose engine was changed: what the former engines still have of them is moved, also where no client asks for it.
 *
 * Opening a shard begins its move, so this opens all that there are, at the start and with each change.
 */
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { ownerOf } from "@effectmq/metadata/core/placement/Placement"
import { topicsWhere } from "@effectmq/metadata/core/image/topicSummaries"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import * as StoredShards from "@effectmq/storage/topics/TopicShards"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"

const movingTopics = topicsWhere(({ formerEngines }) => formerEngines !== undefined)

const retryMs = 10_000

/** Waits for a store that is down. */
const move = (groupId: number, { engine: goal, name, tenant }: Topic): Effect.Effect<void, never, Metadata | ShardEngines> =>
  Effect.gen(function* () {
    const image = (yield* Metadata).image()
    const topic = topicOf(image, tenant, name)
    if (topic?.engine !== goal) return
    const engines = yield* ShardEngines
    const engine = yield* engines.engine(topic.engine)
    for (const id of yield* StoredShards.list(engines, topic)) {
      // Not a copy of another group's partition: in a shared store its move would set and remove the marker of the owner's.
      if ((ownerOf(image, topic, id.partition) ?? groupId) === groupId) yield* openPartitionIn(engine, topic, id.partition)
    }
  }).pipe(
    Effect.tapError((error) => Effect.logError("a topic cannot be moved to its engine", error)),
    Effect.retry({ schedule: Schedule.spaced(retryMs), while: ({ reason }) => reason === "io" }),
    Effect.ignore,
    Effect.annotateLogs({ topic: name, engine: goal })
  )

export const layer = (groupId: number): Layer.Layer<never, never, Metadata | ShardEngines> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const metadata = yield* Metadata
      const run = yield* FiberSet.makeRuntime<Metadata | ShardEngines>()
      yield* Effect.acquireRelease(
        Effect.sync(() =>
          metadata.onChange(({ topics }) => {
            for (const { after, before } of topics.changed.values()) if (before.engine !== after.engine) run(move(groupId, after))
          })
        ),
        (stop) => Effect.sync(stop)
      )
      for (const topic of movingTopics(metadata.image())) run(move(groupId, topic))
    })
  )
