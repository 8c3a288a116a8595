/**
 * The topics of every tenant, opened with the tenant's first client. What they know of producers is written down now and then, and at
 * the end.
 */
import { sharesPartitions } from "@effectmq/metadata/core/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { systemTime } from "@effectmq/messaging/Time"
import { TopicPartitions } from "@effectmq/messaging/TopicPartitions"
import type { EngineName } from "@effectmq/schemas/Ids"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as TopicShards from "@effectmq/storage/TopicShards"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Random from "effect/Random"
import * as Runtime from "effect/Runtime"
import * as Schedule from "effect/Schedule"
import { trimFrames } from "../codec/FrameMemory.js"
import { ProducerStore } from "../producers/ProducerStore.js"
import { configWarnings } from "./configWarnings.js"
import { TenantTopics } from "./TenantTopics.js"

const maintainIntervalMs = 5000

/** Producer ids that one node can give: those of other nodes lie beyond. */
const producerIdsPerNode = 2 ** 32

export interface TopicsOptions {
  /** Of the shards in which the broker keeps what belongs to Kafka itself. */
  readonly engine: EngineName
  readonly nodeId: number
}

export interface TopicsService {
  of(tenant: string): Effect.Effect<TenantTopics, StorageError | OffsetOutOfRange>
}

export class Topics extends Context.Tag("@effectmq/kafka/Topics")<Topics, TopicsService>() {}

const make = (options: TopicsOptions) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const engines = yield* ShardEngines
    const elsewhere = Option.getOrUndefined(yield* Effect.serviceOption(TopicPartitions))
    const runFork = Runtime.runFork(yield* Effect.runtime<never>())
    const topicsByTenant = new Map<string, TenantTopics>()
    const opening = yield* Effect.makeSemaphore(1)

    const open = (tenant: string) =>
      Effect.gen(function* () {
        const engine = yield* engines.engine(options.engine)
        const shard = yield* engine.open(
          { tenant, topic: "__producers", partition: 0 },
          { durability: "fsync", cleanup: "compact" }
        )
        // Records in a shared store outlive this disk: a node that begins anew must not give the ids of their producers again.
        const skipped = engines.all.some(({ isShared }) => isShared) ? yield* Random.nextIntBetween(0, producerIdsPerNode / 4) : 0
        const firstProducerId = (options.nodeId % 2 ** 20) * producerIdsPerNode + skipped
        const producers = yield* ProducerStore.open(shard, systemTime, { firstProducerId })
        const topics = new TenantTopics(tenant, options.nodeId, metadata, engines, producers, elsewhere)
        topicsByTenant.set(tenant, topics)
        return topics
      })

    /** Another node was asked to delete the topic: what is stored of it here goes too. */
    const forgotten = (topic: Topic) =>
      Effect.suspend(() => topicsByTenant.get(topic.tenant)?.removeHere(topic) ?? removeUnopened(topic)).pipe(
        Effect.catchAll((error) =>
          Effect.logError("what is stored of a deleted topic stays on this node").pipe(
            Effect.annotateLogs({ topic: topic.name, error: error.message })
          )
        )
      )
    /** Of a tenant none of whose clients was here. */
    const removeUnopened = (topic: Topic) => opening.withPermits(1)(TopicShards.remove(engines, topic))

    yield* configWarnings
    const stopFollowing = metadata.onChange((delta) => {
      const { after, before } = delta
      if (before.topicsByName === after.topicsByName && before.nodesById === after.nodesById) return
      if (sharesPartitions(after)) for (const topic of delta.topics.removed.values()) runFork(forgotten(topic))
      for (const topics of topicsByTenant.values()) {
        const follow = Effect.catchAll(topics.changed, (error) =>
          Effect.logError("a change of a topic does not hold yet").pipe(Effect.annotateLogs({ error: error.message }))
        )
        runFork(follow)
      }
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stopFollowing()
        for (const { producers } of topicsByTenant.values()) producers.flush()
      })
    )
    yield* Effect.sync(() => {
      for (const { producers } of topicsByTenant.values()) producers.maintain()
      trimFrames()
    }).pipe(Effect.repeat(Schedule.spaced(maintainIntervalMs)), Effect.forkScoped)

    const service: TopicsService = {
      of: (tenant) =>
        opening.withPermits(1)(
          Effect.suspend(() => {
            const opened = topicsByTenant.get(tenant)
            return opened === undefined ? open(tenant) : Effect.succeed(opened)
          })
        )
    }
    return service
  })

export const layer = (options: TopicsOptions): Layer.Layer<Topics, never, Metadata | ShardEngines> =>
  Layer.scoped(Topics, make(options))
