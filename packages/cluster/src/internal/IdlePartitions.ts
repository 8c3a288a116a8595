/**
 * Retention, compaction and the tier also act on partitions that no client uses.
 *
 * An engine learns how a shard is kept when it is opened. So this opens all that are stored: at the start, and when their topic is changed.
 */
import { forEachInSteps } from "@effectmq/schemas/Ticks"
import { nameKey } from "@effectmq/metadata/core/Image"
import { has, isInternalTopic } from "@effectmq/metadata/core/Placement"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { isCompactionPaused, openPartitionIn, shardOptionsKey } from "@effectmq/storage/TopicShard"
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"

const retryMs = 10_000

/** After a restore, each opening stores a fork. Partitions that are opened together share one sync. */
const partitionsAtOnce = 32

const haveOptionsChanged = (before: Topic, after: Topic): boolean =>
  shardOptionsKey(after) !== shardOptionsKey(before) ||
  before.copies?.some(({ partition }) => isCompactionPaused(before, partition) && !isCompactionPaused(after, partition)) === true

/** Waits for a store that is away. */
const openStored = (engine: ShardEngineService, groupId: number, names: ReadonlySet<string>, metadata: MetadataService) =>
  Effect.gen(function* () {
    // A retention may have been raised while this node was down.
    yield* metadata.sync
    const open = (id: ShardId) => {
      // As it is by now: it may have been changed or deleted since.
      const topic = metadata.image().topicsByName.get(nameKey(id.tenant, id.topic))
      if (topic?.engine !== engine.name || !has(metadata.image(), groupId, topic, id.partition)) return Effect.void
      return Effect.catchIf(
        openPartitionIn(engine, topic, id.partition),
        ({ reason }) => reason !== "io",
        ({ message }) => Effect.annotateLogs(Effect.logWarning(`a partition cannot be opened: ${message}`), { ...id })
      )
    }
    const ids = (yield* engine.list).filter(({ tenant, topic }) => names.has(nameKey(tenant, topic)))
    // A failure does not interrupt the other openings.
    yield* forEachInSteps(Arr.chunksOf(ids, partitionsAtOnce), (some) =>
      Effect.mapError(Effect.validateAll(some, open, { concurrency: "unbounded", discard: true }), ([first]) => first)
    )
  }).pipe(
    Effect.tapError(({ message }) => Effect.logWarning(`retention of idle partitions waits: ${message}`)),
    Effect.retry(Schedule.spaced(retryMs))
  )

export const layer = (groupId: number): Layer.Layer<never, never, Metadata | ShardEngines> =>
  Layer.scopedDiscard(
    Effect.gen(function* () {
      const metadata = yield* Metadata
      for (const engine of (yield* ShardEngines).all) {
        const due = new Set<string>()
        const isDue = Effect.unsafeMakeLatch(false)
        const add = (topic: Topic): void => {
          if (topic.engine !== engine.name || isInternalTopic(topic.name)) return
          due.add(nameKey(topic.tenant, topic.name))
          isDue.unsafeOpen()
        }
        yield* Effect.acquireRelease(
          Effect.sync(() => {
            for (const topic of metadata.image().topicsByName.values()) add(topic)
            return metadata.onChange(({ topics }) => {
              for (const { after, before } of topics.changed.values()) if (haveOptionsChanged(before, after)) add(after)
            })
          }),
          (stop) => Effect.sync(stop)
        )
        const openDue = Effect.suspend(() => {
          const names = new Set(due)
          due.clear()
          isDue.unsafeClose()
          return openStored(engine, groupId, names, metadata)
        })
        yield* Effect.forkScoped(Effect.forever(isDue.whenOpen(openDue)))
      }
    })
  )
