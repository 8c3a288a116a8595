/**
 * Gives the partitions of one shard group their `PartitionHistory`. It replaces the group's `ShardEngines`, because a fork has to be
 * recorded between the opening of a partition and its first append.
 */
import { reductionOf } from "@effectmq/metadata/core/histories"
import { topicWithId } from "@effectmq/metadata/core/Image"
import { topicsWithIds } from "@effectmq/metadata/core/topicSummaries"
import { Metadata } from "@effectmq/metadata/Metadata"
import { parseChecked } from "@effectmq/schemas/CheckedJson"
import { byShardId, LargeWeakMap } from "@effectmq/schemas/LargeWeakMap"
import { PartitionForks } from "@effectmq/schemas/state/PartitionForks"
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ShardEngines, type ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { TopicShardOptions } from "@effectmq/storage/topics/TopicShard"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import { ForkPendingShard } from "./ForkPendingShard.js"
import { ForkTable } from "./ForkTable.js"
import type { ActiveGroup } from "./ShardGroupsPort.js"
import { StoredHistory, unforked } from "./StoredHistory.js"

const keyOf = (topicId: number, partition: number): string => `${topicId}/${partition}`

const retryMs = 1000

const isFull = ({ reason }: StorageError): boolean => reason === "full"

type Group = Pick<ActiveGroup, "carry"> & Partial<Pick<ActiveGroup, "groupId">>

const make = (group: Group) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const engines = yield* ShardEngines
    // A composition may have no disk.
    const home = engines.all.find(({ name }) => name === "file") ?? engines.all.find(({ name }) => name === "memory")
    if (home === undefined) return engines
    const table = new ForkTable(home, group.groupId)
    const historiesByKey = new Map<string, StoredHistory>()
    const image = () => metadata.image()

    // A topic's id is the version of the metadata that created it, so an older image proves no deletion.
    const forgetDeleted = () => {
      const { version } = image()
      const topicIdOf = (key: string) => Number.parseInt(key, 10)
      const topicsById = topicsWithIds(image(), new Set(Array.from(table.keys(), topicIdOf)))
      for (const key of table.keys()) if (topicIdOf(key) <= version && !topicsById.has(topicIdOf(key))) table.remove(key)
    }
    /** The first deletion also removes the rows of topics that were deleted while the group was not served. */
    let isSwept = false
    const stop = metadata.onChange(({ topics }) => {
      for (const { partitions, topicId } of topics.removed.values()) {
        for (let partition = 0; partition < partitions; partition++) {
          historiesByKey.delete(keyOf(topicId, partition))
          table.remove(keyOf(topicId, partition))
        }
      }
      if (topics.removed.size === 0 || table.isEmpty() || isSwept) return
      isSwept = true
      forgetDeleted()
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))

    const scope = yield* Effect.scope
    /** Callers compare shards by identity, so each opening of a shard must return the same object. */
    const servedByShard = new LargeWeakMap<Shard, Shard>(byShardId)

    const serveOnFullDisk = (shard: Shard, key: string, history: StoredHistory) =>
      Effect.suspend(() => {
        if (servedByShard.has(shard)) return Effect.void
        const isPending = () => history.isForkPending && historiesByKey.get(key) === history
        servedByShard.set(shard, new ForkPendingShard(shard, isPending))
        const warn = Effect.logWarning("a partition takes no records until there is space to store its new history")
        const store = Effect.retry(Effect.when(history.store(), isPending), Schedule.spaced(retryMs))
        return Effect.zipRight(Effect.annotateLogs(warn, { ...shard.id }), Effect.forkIn(Effect.interruptible(store), scope))
      })
    const served = (shard: Shard): Shard => {
      if (!servedByShard.has(shard)) servedByShard.set(shard, shard)
      return servedByShard.get(shard) as Shard
    }

    const check = (engine: ShardEngineService, shard: Shard, topicId: number) =>
      Effect.flatMap(table.load(), () => {
        const { partition, tenant, topic: name } = shard.id
        const topic = topicWithId(image(), tenant, name, topicId)
        if (topic === undefined) return Effect.void
        const key = keyOf(topicId, partition)
        const history = historiesByKey.get(key) ?? new StoredHistory(table, key, image, group.groupId)
        historiesByKey.set(key, history)
        return Effect.catchIf(history.check(topic, shard, engine.isShared === true), isFull, () =>
          serveOnFullDisk(shard, key, history)
        )
      })
    const watch = (engine: ShardEngineService): ShardEngineService =>
      wrapEngine(engine, {
        open: (id, options: TopicShardOptions) => {
          const { topicId } = options
          const opening = engine.open(id, options)
          if (topicId === undefined) return Effect.map(opening, (shard) => servedByShard.get(shard) ?? shard)
          return Effect.flatMap(opening, (shard) => Effect.map(check(engine, shard, topicId), () => served(shard)))
        }
      })

    group.carry?.("forks", {
      save: ({ topicId }, partition) =>
        Effect.map(table.load(), () => {
          const row = table.get(keyOf(topicId, partition))
          return row && Buffer.from(JSON.stringify(row))
        }),
      load: ({ topicId }, partition, state) =>
        Effect.gen(function* () {
          const row = yield* Effect.try({
            try: () => state && parseChecked(PartitionForks, state),
            catch: (error) => ({ message: `the history of the partition cannot be read: ${(error as SyntaxError).message}` })
          })
          yield* table.load()
          // The partition has lost nothing in the earlier reductions of its new group.
          const reduction = reductionOf(image(), group.groupId, { topicId })
          const isCurrent = reduction === (row?.reduction ?? 0)
          yield* table.store(keyOf(topicId, partition), isCurrent ? row : { ...(row ?? unforked), reduction })
          historiesByKey.delete(keyOf(topicId, partition))
        })
    })

    const watchedByEngine = new Map(engines.all.map((engine) => [engine, watch(engine)]))
    const service: ShardEnginesService = {
      ...engines,
      all: [...watchedByEngine.values()],
      engine: (name) => Effect.map(engines.engine(name), (engine) => watchedByEngine.get(engine) ?? watch(engine)),
      historyOf: (topicId, partition) => historiesByKey.get(keyOf(topicId, partition))
    }
    return service
  })

/** To be built before anything opens a partition. */
export const layer = (group: Group): Layer.Layer<ShardEngines, never, Metadata | ShardEngines> =>
  Layer.scoped(ShardEngines, make(group))
