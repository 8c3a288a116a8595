/**
 * Kafka's controller for partitions: the engines of one shard group, and what its partitions know of their producers.
 */
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { makeTenantRetirement } from "@effectmq/metadata/views/TenantRetirement"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { HeapWatch } from "@effectmq/metrics/process/HeapWatch"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Ownership } from "@effectmq/cluster/ownership/Ownership"
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { EngineName } from "@effectmq/schemas/Ids"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { ShardEngines, type ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import type { ProducerLimits } from "../producers/ProducerSequences.js"
import { ProducerStore } from "../producers/ProducerStore.js"

export interface PartitionGroup {
  readonly engines: ShardEnginesService
  readonly ownership: Ownership
  /** Those that are open. */
  readonly producersByTenant: ReadonlyMap<string, ProducerStore>
  producers(tenant: string): Effect.Effect<ProducerStore, StorageError | OffsetOutOfRange>
}

/** Producer ids that one group can give: those of other groups lie beyond. */
const producerIdsPerGroup = 2 ** 32

const producersTopic = "__producers"
const shardOptions = { durability: "fsync", cleanup: "compact" } as const
const shardOf = (tenant: string) => ({ tenant, topic: producersTopic, partition: 0 })

/** Runs a job of a `ProducerStore`. A job of one step does not pause. */
export const runSteps = (steps: Iterable<void>): Effect.Effect<void> =>
  Effect.gen(function* () {
    const pause = makePause("kafka.partition-group")
    for (const _ of steps) yield* pause
  })

export const activatePartitions = (
  active: ActiveGroup,
  engineName: EngineName,
  limits: Live<ProducerLimits>,
  metadata?: Pick<MetadataService, "image" | "sync">
) =>
  Effect.gen(function* () {
    const engines = yield* ShardEngines
    const producersByTenant = new Map<string, ProducerStore>()
    const heap = yield* HeapWatch
    const opening = inTurns(1)
    /** The caller must hold the lock. */
    const open: PartitionGroup["producers"] = (tenant) =>
      Effect.gen(function* () {
        const known = producersByTenant.get(tenant)
        if (known !== undefined) return known
        const engine = yield* engines.engine(engineName)
        const shard = yield* engine.open(shardOf(tenant), shardOptions)
        // A shard group that has lost its data must not give the ids again that a shared store or another group's partitions remember.
        const mayBeginAnew = active.epoch > 0 || engines.all.some(({ isShared }) => isShared)
        const skipped = mayBeginAnew ? yield* Random.nextIntBetween(0, producerIdsPerGroup / 4, { halfOpen: true }) : 0
        const store = yield* ProducerStore.open(shard, systemTime, {
          firstProducerId: (active.groupId % 2 ** 20) * producerIdsPerGroup + skipped
        })
        if (tenant !== defaultTenant) store.ids.inheritedEnd = endOfDefault
        store.configure(limits.current)
        store.isHeapFull = () => heap.nearlyFull() !== undefined
        producersByTenant.set(tenant, store)
        return store
      })
    // A producer of a deleted tenant can continue in a successor, so its id must never be given again. The default tenant's mark covers it.
    const remove = (tenant: string) =>
      Effect.gen(function* () {
        const engine = yield* engines.engine(engineName)
        if (engine.isShared === true) return
        const shard = yield* engine.open(shardOf(tenant), shardOptions)
        const { ids } = yield* ProducerStore.open(shard, systemTime)
        yield* (yield* open(defaultTenant)).ids.raiseMark(yield* ids.end)
        yield* engine.remove(shard.id)
      })
    const forget = (tenant: string) => producersByTenant.delete(tenant)
    const retirement = metadata && (yield* makeTenantRetirement({ metadata, opening, forget, remove }))
    const findStored = Effect.gen(function* () {
      const engine = yield* engines.engine(engineName)
      if (engine.isShared === true) return
      for (const { tenant, topic } of yield* engine.list) if (topic === producersTopic) retirement?.used(tenant)
    })
    yield* findStored.pipe(Effect.ignoreCause({ log: "Debug" }), Effect.interruptible, Effect.forkScoped)
    const producers: PartitionGroup["producers"] = (tenant) =>
      Effect.suspend(() => {
        retirement?.used(tenant)
        const known = producersByTenant.get(tenant)
        return known === undefined ? opening(open(tenant)) : Effect.succeed(known)
      })
    const endOfDefault = producers(defaultTenant).pipe(
      Effect.catchTag("OffsetOutOfRange", (error) => Effect.die(error)),
      Effect.flatMap(({ ids }) => ids.end)
    )
    const stopFollowing = limits.onChange((now) => {
      for (const store of producersByTenant.values()) store.configure(now)
    })
    yield* Effect.addFinalizer(() =>
      Effect.gen(function* () {
        stopFollowing()
        for (const store of producersByTenant.values()) if (!active.isLost()) yield* runSteps(store.flushInSteps())
      })
    )
    active.carry?.("producers", {
      save: ({ name, tenant }, partition) => Effect.map(producers(tenant), (store) => store.snapshotOf(name, partition)),
      load: ({ name, tenant }, partition, snapshot) =>
        Effect.flatMap(producers(tenant), (store) => store.adopt(name, partition, snapshot))
    })
    const group: PartitionGroup = { engines, ownership: active.ownership, producersByTenant, producers }
    return group
  })
