/**
 * The source ids of the partitions in one shard group. They move with their partition, and are removed with their topic.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { DeduplicatingShard } from "@effectmq/eventsource/deduplication/DeduplicatingShard"
import { SourceTable } from "@effectmq/eventsource/deduplication/SourceTable"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { has } from "@effectmq/metadata/core/placement/Placement"
import { topicsWithIds } from "@effectmq/metadata/core/image/topicSummaries"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { byShardId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { mirroredTopics } from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines, type ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { openPartition } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"

/** Returns the open partition as a shard that leaves out repeats. All writers of a partition get the same one. */
export type Deduplicate = (topic: Topic, partition: number, shard: Shard) => Effect.Effect<DeduplicatingShard, StorageError>

/** After a restore, a new topic can have the id of a former one, but not its time of creation. */
const nameOf = ({ createdAtMs, topicId }: Topic, partition: number): string => `${topicId}/${createdAtMs}/${partition}`

const copiedEndOf = (image: Image, { name, tenant, topicId }: Topic, partition: number): number => {
  const state = Definitions.get(image, mirroredTopics, tenant, name)?.value
  return state?.topicId === topicId ? (state.seals?.[partition]?.endOffset ?? 0) : 0
}

/** The most durable engine that fails over with the group. */
const engineNameOf = ({ all }: ShardEnginesService): string => {
  const names = all.flatMap(({ isShared, name }) => (isShared === true ? [] : [name]))
  return names.includes("file") ? "file" : (names.find((name) => name !== "memory") ?? names[0] ?? all[0]?.name ?? "file")
}

export const activateSources = (group: ActiveGroup) =>
  Effect.gen(function* () {
    const engines = yield* ShardEngines
    const metadata = yield* Metadata
    const run = yield* FiberSet.makeRuntime<never>()
    // The creation of the table's shard is not interrupted when the group leaves, because appends wait for its outcome.
    const runToEnd = Effect.runForkWith(yield* Effect.context<never>())
    const opening = inTurns(1)
    let openedByShard = new LargeWeakMap<Shard, DeduplicatingShard>(byShardId)
    let opened: SourceTable | undefined

    const openTable = Effect.gen(function* () {
      const engine = yield* engines.engine(engineNameOf(engines))
      return (opened ??= yield* SourceTable.open({ engine, of: "partitions", time: systemTime, run: runToEnd }))
    })
    const table = Effect.suspend(() => (opened === undefined ? opening(openTable) : Effect.succeed(opened)))

    const deduplicate: Deduplicate = (topic, partition, shard) =>
      Effect.gen(function* () {
        const known = openedByShard.get(shard)
        if (known !== undefined) return known
        const sources = (yield* table).destination(nameOf(topic, partition))
        const copiedUntil = () => copiedEndOf(metadata.image(), topic, partition)
        const recovered = yield* DeduplicatingShard.open(shard, topic.engine, sources, copiedUntil)
        const first = openedByShard.get(shard) ?? recovered
        openedByShard.set(shard, first)
        return first
      })

    const mayLoseEnd = ({ durability, engine }: Topic) => durability !== "fsync" || engine !== engineNameOf(engines)

    /** Removes the ids of deleted topics, and decides unknown outcomes and lost batches before retention or compaction removes the evidence. */
    const review = (sources: SourceTable, image: Image) =>
      Effect.gen(function* () {
        const destinations = sources.destinations()
        const topicsById = topicsWithIds(image, new Set(destinations.map(({ name }) => Number.parseInt(name, 10))))
        for (const destination of destinations) {
          const [topicId, , partition] = destination.name.split("/").map(Number)
          const topic = topicsById.get(topicId)
          // A topic's id is the version of the metadata that created it, so an older image proves no deletion.
          if (topic === undefined || nameOf(topic, partition) !== destination.name) {
            if (topicId <= image.version) sources.remove(destination.name)
          } else if ((destination.hasDoubts || mayLoseEnd(topic)) && has(image, group.groupId, topic, partition)) {
            const recover = (shard: Shard) => destination.recover(shard, true)
            yield* Effect.ignore(Effect.flatMap(openPartition(engines, topic, partition), recover))
          }
        }
      })

    run(Effect.flatMap(table, (sources) => review(sources, metadata.image())).pipe(Effect.ignoreCause({ log: "Debug" })))
    yield* Effect.acquireRelease(
      Effect.sync(() =>
        metadata.onChange(({ topics }) => {
          for (const topic of topics.removed.values())
            for (let partition = 0; partition < topic.partitions; partition++) opened?.remove(nameOf(topic, partition))
        })
      ),
      (stop) => Effect.sync(stop)
    )
    group.carry?.("sources", {
      save: (topic, partition) => Effect.map(table, (sources) => sources.export(nameOf(topic, partition))),
      load: (topic, partition, state) =>
        Effect.gen(function* () {
          const sources = yield* table
          yield* sources.import(nameOf(topic, partition), state)
          // A partition in a shared store may still be open here from an earlier stay.
          openedByShard = new LargeWeakMap<Shard, DeduplicatingShard>(byShardId)
        })
    })
    return deduplicate
  })
