/**
 * Retention, compaction and the tier also act on partitions that no client uses.
 *
 * An engine learns how a shard is kept when it is opened. So this opens all that are stored: at the start, and when their topic is changed.
 * The pass at the start runs slowly in the background. Clients open the partitions that they use themselves, and never wait for it.
 */
import * as Latch from "effect/Latch"
import { thresholds } from "@effectmq/runtime/Thresholds"
import { forEachInSteps, slicesOf, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { SpareTime } from "@effectmq/runtime/scheduler/SpareTime"
import { nameKey } from "@effectmq/metadata/core/image/Image"
import { has, isInternalTopic } from "@effectmq/metadata/core/placement/Placement"
import { topicCountsByEngine } from "@effectmq/metadata/core/image/topicSummaries"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ShardEngines, type ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { isCompactionPaused, openPartitionIn, shardOptionsKey } from "@effectmq/storage/topics/TopicShard"
import { partitionsIn } from "@effectmq/storage/topics/TopicShards"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"

const retryMs = 10_000

/** After a restore, each opening stores a fork. Partitions that are opened together share one sync. */
const partitionsAtOnce = 32

const restMs = 10

const haveOptionsChanged = (before: Topic, after: Topic): boolean =>
  shardOptionsKey(after) !== shardOptionsKey(before) ||
  before.copies?.some(({ partition }) => isCompactionPaused(before, partition) && !isCompactionPaused(after, partition)) === true

class IdlePartitions {
  constructor(
    private readonly engines: ShardEnginesService,
    private readonly engine: ShardEngineService,
    private readonly groupId: number,
    private readonly metadata: MetadataService
  ) {}

  isStoredHere(topic: Topic | undefined): topic is Topic {
    return topic?.engine === this.engine.name && !isInternalTopic(topic.name)
  }

  openAll(): Effect.Effect<void> {
    return this.insist(
      Effect.gen({ self: this }, function* () {
        const ids: Array<ShardId> = []
        yield* visitInSteps(
          "cluster.idle-partitions",
          yield* this.engine.list,
          (id) => this.topicOf(id) !== undefined && ids.push(id)
        )
        yield* this.open(ids.slice(0, thresholds.promptShards))
        const spareTime = new SpareTime()
        for (let at = thresholds.promptShards; at < ids.length; at += partitionsAtOnce) {
          do yield* Effect.sleep(restMs)
          while (!spareTime.allowsStep(this.engine.space?.roomBytes()))
          yield* this.open(ids.slice(at, at + partitionsAtOnce))
        }
      })
    )
  }

  openTopics(topics: ReadonlyArray<Topic>): Effect.Effect<void> {
    const openTopic = ({ name, tenant }: Topic) =>
      Effect.flatMap(partitionsIn(this.engines, this.engine, { name, tenant }), (partitions) =>
        this.open(partitions.map((partition) => ({ tenant, topic: name, partition })))
      )
    return this.insist(forEachInSteps("cluster.idle-partitions", topics, openTopic))
  }

  /** The topic as it is by now, if this group has the partition: it may have been changed or deleted. */
  private topicOf(id: ShardId): Topic | undefined {
    const image = this.metadata.image()
    const topic = image.topicsByName.get(nameKey(id.tenant, id.topic))
    return this.isStoredHere(topic) && has(image, this.groupId, topic, id.partition) ? topic : undefined
  }

  private open(ids: ReadonlyArray<ShardId>): Effect.Effect<void, StorageError> {
    const openOne = (id: ShardId) => {
      const topic = this.topicOf(id)
      if (topic === undefined) return Effect.void
      return Effect.catchIf(
        openPartitionIn(this.engine, topic, id.partition),
        ({ reason }) => reason !== "io",
        ({ message }) => Effect.annotateLogs(Effect.logWarning(`a partition cannot be opened: ${message}`), { ...id })
      )
    }
    const pause = makePause("cluster.idle-partitions")
    // A failure does not interrupt the other openings.
    const openSome = (some: ReadonlyArray<ShardId>, step: number) =>
      Effect.mapError(
        Effect.andThen(
          step === 0 ? Effect.void : pause,
          Effect.suspend(() => Effect.validate(some, openOne, { concurrency: "unbounded", discard: true }))
        ),
        ([first]) => first
      )
    return Effect.forEach(slicesOf(ids, partitionsAtOnce), openSome, { discard: true })
  }

  /** Waits for a store that is down. A retention may have been raised while this node was down, so the metadata are synced first. */
  private insist(work: Effect.Effect<void, StorageError>): Effect.Effect<void> {
    return Effect.andThen(this.metadata.sync, work).pipe(
      Effect.tapError(({ message }) => Effect.logWarning(`retention of idle partitions waits: ${message}`)),
      Effect.retry(Schedule.spaced(retryMs)),
      Effect.orDie
    )
  }
}

export const layer = (groupId: number): Layer.Layer<never, never, Metadata | ShardEngines> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const metadata = yield* Metadata
      const engines = yield* ShardEngines
      for (const engine of engines.all) {
        const idle = new IdlePartitions(engines, engine, groupId, metadata)
        const dueByName = new Map<string, Topic>()
        const isDue = Latch.makeUnsafe(false)
        const stop = metadata.onChange(({ topics }) => {
          for (const [key, { after, before }] of topics.changed) {
            if (!idle.isStoredHere(after) || !haveOptionsChanged(before, after)) continue
            dueByName.set(key, after)
            isDue.openUnsafe()
          }
        })
        yield* Effect.addFinalizer(() => Effect.sync(stop))
        const openDue = Effect.suspend(() => {
          const due = [...dueByName.values()]
          dueByName.clear()
          isDue.closeUnsafe()
          return idle.openTopics(due)
        })
        if (topicCountsByEngine(metadata.image()).has(engine.name)) yield* Effect.forkScoped(idle.openAll())
        // The latch opens inside a listener, so the yield waits until the whole change has been seen.
        yield* Effect.forkScoped(Effect.forever(isDue.whenOpen(Effect.andThen(Effect.yieldNow, openDue))))
      }
    })
  )
