/**
 * The topics of every tenant, opened with the tenant's first client. What they know of producers is written down now and then, and at
 * the end.
 */
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import { areMoving } from "@effectmq/cluster/ShardGroups"
import { register } from "@effectmq/cluster/ShardGroups"
import { activatePartitions, runSteps } from "./PartitionGroup.js"
import { defaultProducerLimits } from "../producers/ProducerSequences.js"
import { groupsOf, haveGroupsChanged } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { makeTenantMap } from "@effectmq/metadata/views/TenantMap"
import { topicPartitions } from "@effectmq/topics/TopicPartitions"
import type { EngineName } from "@effectmq/schemas/Ids"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { trimFrames } from "@effectmq/storage/batches/FrameMemory"
import { configWarnings } from "../configs/configWarnings.js"
import { TenantTopics } from "./TenantTopics.js"

const maintainIntervalMs = 5000

export interface TopicsOptions {
  /** Of the shards in which the broker keeps what belongs to Kafka itself. */
  readonly engine: EngineName
  readonly nodeId: number
  /** Default: that of `defaultProducerLimits`. */
  readonly producersPerPartitionMax?: number | undefined
}

export interface TopicsService {
  of(tenant: string): Effect.Effect<TenantTopics, StorageError | OffsetOutOfRange>
}

export class Topics extends Context.Service<Topics, TopicsService>()("@effectmq/kafka/Topics") {}

/** While this stays the same, a partition has another group only if its topic has changed. */
const placementOf = (image: Image): string => String([sharesPartitions(image), ...groupsOf(image).map(({ groupId }) => groupId)])

const make = (given: Options<TopicsOptions>) =>
  Effect.gen(function* () {
    const options = liveOf(given).current
    const limits = liveOf(given).map(({ producersPerPartitionMax = defaultProducerLimits.producersPerPartitionMax }) => ({
      ...defaultProducerLimits,
      producersPerPartitionMax
    }))
    const metadata = yield* Metadata

    const elsewhere = yield* topicPartitions
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const topicsByTenant = yield* makeTenantMap<TenantTopics>(metadata)
    const groups = yield* register((group) => {
      group.onLeave(() => {
        for (const [, topics] of topicsByTenant.entries()) topics.closeDeparted(undefined, group.ownership)
      })
      return activatePartitions(group, options.engine, limits, metadata)
    }, options.nodeId)

    const topicsOf = (tenant: string): TenantTopics => {
      const topics = topicsByTenant.get(tenant) ?? new TenantTopics(tenant, options.nodeId, metadata, groups, elsewhere)
      topicsByTenant.set(tenant, topics)
      return topics
    }

    /** Another node was asked to delete the topic: what is stored of it here goes too. */
    const forgotten = (topic: Topic) =>
      topicsOf(topic.tenant)
        .removeHere(topic)
        .pipe(
          Effect.catch((error) =>
            Effect.logError("a deleted topic's data remains on this node").pipe(
              Effect.annotateLogs({ topic: topic.name, error: error.message })
            )
          )
        )

    yield* configWarnings
    const isMoving = yield* areMoving
    const stopFollowing = metadata.onChange((delta) => {
      const { after, before } = delta
      if (before.topicsByName === after.topicsByName && !haveGroupsChanged(before, after)) return
      const namesByTenant = new Map<string, Array<string>>()
      const changed = Array.from(delta.topics.changed.values(), (change) => change.after)
      for (const { name, tenant } of [...changed, ...delta.topics.removed.values()]) {
        if (namesByTenant.get(tenant)?.push(name) === undefined) namesByTenant.set(tenant, [name])
      }
      const mayAllDepart = haveGroupsChanged(before, after) && placementOf(before) !== placementOf(after)
      for (const [, topics] of topicsByTenant.entries()) topics.follow(delta)
      // The rest waits behind partitions that are being opened. Records for a new topic must not reach its predecessor meanwhile.
      for (const [tenant, names] of namesByTenant) topicsByTenant.get(tenant)?.closeDeparted(names)
      if (mayAllDepart) for (const [, topics] of topicsByTenant.entries()) topics.closeRegrouped()
      if (isMoving || sharesPartitions(after)) for (const topic of delta.topics.removed.values()) runFork(forgotten(topic))
      for (const [tenant, names] of namesByTenant) {
        const follow = Effect.catch(topicsByTenant.get(tenant)?.applyChanges(names) ?? Effect.void, (error) =>
          Effect.logError("a topic change is not applied yet").pipe(Effect.annotateLogs({ error: error.message }))
        )
        runFork(follow)
      }
    })
    yield* Effect.addFinalizer(() => Effect.sync(stopFollowing))
    const stores = () => groups.all().flatMap(({ producersByTenant }) => [...producersByTenant.values()])
    yield* Effect.gen(function* () {
      for (const store of stores()) yield* runSteps(store.maintainInSteps())
      trimFrames()
    }).pipe(repeatEvery(maintainIntervalMs), Effect.forkScoped)
    yield* Effect.suspend(() =>
      Effect.forEach(stores(), (store) => Effect.andThen(store.reportEvictions, store.completeRecovery), { discard: true })
    ).pipe(repeatEvery(maintainIntervalMs), Effect.forkScoped)

    return Topics.of({ of: (tenant) => Effect.sync(() => topicsOf(tenant)) })
  })

export const layer = (options: Options<TopicsOptions>): Layer.Layer<Topics, never, Metadata | ShardEngines> =>
  Layer.effect(Topics, make(options))
