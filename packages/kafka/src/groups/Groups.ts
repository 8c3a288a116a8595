/**
 * The consumer groups of every tenant, opened at the start or with its first client. Offsets of topics that are deleted go with them.
 */
import { topicOf } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import { systemTime } from "@effectmq/messaging/Time"
import type { Live } from "@effectmq/schemas/config/Live"
import type { EngineName } from "@effectmq/schemas/Ids"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import { Topics } from "../topics/Topics.js"
import { GroupCoordinator, type GroupCoordinatorLimits } from "./GroupCoordinator.js"
import { tellLag } from "./GroupLag.js"
import { coordinatorOf, offsetsTopic } from "./GroupSlots.js"
import { GroupOperations } from "./GroupOperations.js"

const maintainIntervalMs = 5000

export interface GroupsOptions {
  readonly engine: EngineName
  readonly groups: GroupCoordinatorLimits
}

export interface GroupsService {
  of(tenant: string): Effect.Effect<GroupCoordinator, StorageError | OffsetOutOfRange>
  /** For who looks after them. */
  operations(tenant: string): Effect.Effect<GroupOperations, StorageError | OffsetOutOfRange>
}

export class Groups extends Context.Tag("@effectmq/kafka/Groups")<Groups, GroupsService>() {}

const make = (options: Live<GroupsOptions>) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const engines = yield* ShardEngines
    const topics = yield* Topics
    const meters = yield* Meters
    const groupsByTenant = new Map<string, GroupOperations>()
    const opening = yield* Effect.makeSemaphore(1)

    const forgetTopics = (tenant: string, coordinator: GroupCoordinator) => {
      const image = metadata.image()
      // Metadata that were made anew over old data say nothing of the time before them.
      const sinceMs = image.cluster?.createdAtMs ?? Number.POSITIVE_INFINITY
      coordinator.forgetTopics((name, { committedMs }) => {
        const topic = topicOf(image, tenant, name)
        return topic === undefined || (committedMs > sinceMs && committedMs < topic.createdAtMs)
      })
    }

    const open = (tenant: string) =>
      Effect.gen(function* () {
        const engine = yield* engines.engine(options.current.engine)
        const id = { tenant, topic: offsetsTopic, partition: 0 }
        const shard = yield* engine.open(id, { durability: "fsync", cleanup: "compact" })
        const coordinator = yield* GroupCoordinator.open(shard, systemTime, options.current.groups)
        // A topic may have been deleted, and made again, while nobody looked.
        forgetTopics(tenant, coordinator)
        const tenantTopics = yield* topics.of(tenant)
        const operations = new GroupOperations(coordinator, tenantTopics, (groupId) =>
          coordinatorOf(metadata.image(), tenantTopics.nodeId, tenant, groupId)
        )
        groupsByTenant.set(tenant, operations)
        return operations
      })

    const stopFollowing = metadata.onChange((delta) => {
      const gone = new Map<string, Set<string>>()
      for (const { name, tenant } of delta.topics.removed.values()) gone.set(tenant, (gone.get(tenant) ?? new Set()).add(name))
      for (const [tenant, topics] of gone) groupsByTenant.get(tenant)?.coordinator.forgetTopics((topic) => topics.has(topic))
    })
    const stopListening = options.onChange(({ groups }) => {
      for (const { coordinator } of groupsByTenant.values()) coordinator.configure(groups)
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stopFollowing()
        stopListening()
        for (const { coordinator } of groupsByTenant.values()) coordinator.close()
      })
    )
    yield* Effect.sync(() => {
      for (const { coordinator } of groupsByTenant.values()) coordinator.maintain()
    }).pipe(Effect.repeat(Schedule.spaced(maintainIntervalMs)), Effect.forkScoped)

    const operations: GroupsService["operations"] = (tenant) =>
      opening.withPermits(1)(
        Effect.suspend(() => {
          const opened = groupsByTenant.get(tenant)
          return opened === undefined ? open(tenant) : Effect.succeed(opened)
        })
      )

    /** Lag matters most when no consumer comes. */
    const openStored = Effect.gen(function* () {
      const engine = yield* engines.engine(options.current.engine)
      const stored = (yield* engine.list).filter(({ topic }) => topic === offsetsTopic)
      // Old metadata would make new topics look deleted.
      if (stored.length > 0) yield* Effect.retry(metadata.sync, Schedule.spaced(maintainIntervalMs))
      for (const { tenant } of stored) yield* operations(tenant)
    }).pipe(Effect.catchAll((error) => Effect.logError("stored consumer groups cannot be opened", error)))
    yield* Effect.forkScoped(
      Effect.zipRight(
        openStored,
        tellLag(meters, () => groupsByTenant)
      )
    )

    const service: GroupsService = {
      operations,
      of: (tenant) => Effect.map(operations(tenant), ({ coordinator }) => coordinator)
    }
    return service
  })

export const layer = (options: Live<GroupsOptions>): Layer.Layer<Groups, never, Metadata | ShardEngines | Topics | Meters> =>
  Layer.scoped(Groups, make(options))
