/**
 * Replaces a shard group's `ShardEngines`, through which every protocol, rule and connector opens its partitions.
 *
 * An opening first checks the topic's id (`TopicGuard`), then the partition's history (`PartitionHistories`), and returns a `GuardedShard`.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import { byShardId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ShardEngines, type ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { TopicShardOptions } from "@effectmq/storage/topics/TopicShard"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as DeletedTopics from "../deletion/DeletedTopics.js"
import { GuardedShard } from "./GuardedShard.js"
import { MessageShards } from "./MessageShards.js"
import * as PartitionHistories from "./PartitionHistories.js"

const make = (group: PartitionHistories.Group) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const engines = yield* ShardEngines
    // The group's own tables are in this engine. A composition may have no disk, or neither engine.
    const home = engines.all.find(({ name }) => name === "file") ?? engines.all.find(({ name }) => name === "memory")
    const topics = home && (yield* DeletedTopics.make(group.groupId, home))
    const histories = home && (yield* PartitionHistories.make(group, home))

    const messageShards = new MessageShards(metadata, group.groupId)
    const stop = metadata.onChange(({ after, before, tenants }) => {
      if (after.tenantsById !== before.tenantsById)
        for (const tenant of tenants.removed.keys()) messageShards.forgetTenant(tenant)
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))

    /** Callers compare shards by identity, so each opening of a shard must return the same object. */
    const guardedByShard = new LargeWeakMap<Shard, GuardedShard>(byShardId)
    const guardShard = (shard: Shard): GuardedShard => {
      const guarded = guardedByShard.get(shard) ?? new GuardedShard(shard, metadata)
      guardedByShard.set(shard, guarded)
      return guarded
    }
    /** No mirror copies the broker's own topics, so they need a guard only for a pending fork. */
    const served = (shard: Shard): Shard =>
      isReservedTopic(shard.id.topic) ? (guardedByShard.get(shard) ?? shard) : guardShard(shard)

    const guard = (engine: ShardEngineService): ShardEngineService =>
      wrapEngine(engine, {
        open: (id, options: TopicShardOptions) => {
          const { topicId } = options
          const opening = topics?.open(engine, id, options) ?? engine.open(id, options)
          const serve = (shard: Shard): Shard => {
            messageShards.opened(id, topicId, shard)
            return served(shard)
          }
          if (topicId === undefined || histories === undefined) return Effect.map(opening, serve)
          return Effect.flatMap(opening, (shard) => {
            const refuseWhile = (isPending: () => boolean) => void (guardShard(shard).isForkPending = isPending)
            return Effect.map(histories.check(engine, shard, topicId, refuseWhile), () => serve(shard))
          })
        },
        remove: (id) => Effect.map(topics?.removeShard(engine, id) ?? engine.remove(id), () => messageShards.removed(id))
      })

    const guardedByEngine = new Map(engines.all.map((engine) => [engine, guard(engine)]))
    const service: ShardEnginesService = {
      all: [...guardedByEngine.values()],
      engine: (name) => Effect.map(engines.engine(name), (engine) => guardedByEngine.get(engine) ?? guard(engine)),
      partitionsOf: (...topic) => engines.partitionsOf?.(...topic),
      messageSizesOf: (tenant) => messageShards.sizesOf(tenant),
      ...(topics && { removeDeleted: (tenant, name) => topics.removeDeleted(tenant, name) }),
      ...(histories && { historyOf: histories.historyOf })
    }
    return service
  })

/** To be built before anything opens a shard. */
export const layer = (group: PartitionHistories.Group): Layer.Layer<ShardEngines, never, Metadata | ShardEngines> =>
  Layer.effect(ShardEngines, make(group))
