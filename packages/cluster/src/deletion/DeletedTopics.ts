/**
 * Keeps the data of deleted topics and tenants from their successors of the same name, and frees its space, in one shard group.
 * `PartitionGuard` opens the group's shards through the `TopicGuard` that this module keeps up to date.
 */
import { haveGroupsChanged } from "@effectmq/metadata/core/placement/Groups"
import { historyOf } from "@effectmq/metadata/core/cluster/histories"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { forEachInSteps, slicesOf, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import { removeReplacedTenants, tenantChanges } from "./DeletedTenants.js"
import { NameOwners, nameOwnersId } from "./NameOwners.js"
import { TopicGuard } from "./TopicGuard.js"

/** Protocols remove the shards of a deleted topic at once. The sweep removes what they have left, and repeats what has failed. */
const sweepInterval = "30 seconds"

const namesPerStep = 64

const retriedLater = Effect.catch(({ message }: StorageError) =>
  Effect.logWarning(`the data of deleted topics or tenants cannot be removed now: ${message}`)
)

const follow = (groupId: number, owners: NameOwners) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const engines = yield* ShardEngines
    const fork = yield* FiberSet.makeRuntime<never, void, StorageError>()
    const guard = new TopicGuard(groupId, engines, metadata, owners, fork)
    const recordTenants = (tenants: Iterable<string> | undefined) =>
      Effect.suspend(() => owners.store(tenantChanges(metadata.image(), groupId, owners, tenants)))

    yield* Effect.orDie(removeReplacedTenants(metadata.image(), groupId, owners, engines))
    const stop = metadata.onChange(({ after, before, tenants, topics }) => {
      const isNewHistory = haveGroupsChanged(before, after) && historyOf(before, groupId) !== historyOf(after, groupId)
      if (!isNewHistory) guard.recordDeleted(before, topics.removed.keys())
      guard.record((isNewHistory ? after.topicsByName : topics.added).keys())
      if (topics.added.size > 0) fork(retriedLater(guard.settle([...topics.added.keys()])))
      const isNewCluster = isNewHistory || sharesPartitions(before) !== sharesPartitions(after)
      if (isNewCluster || tenants.added.size > 0)
        fork(retriedLater(recordTenants((isNewCluster ? after.tenantsById : tenants.added).keys())))
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    const known: Array<string> = []
    yield* visitInSteps("cluster.deleted-topics", metadata.image().topicsByName.keys(), (key) => known.push(key))
    yield* forEachInSteps("cluster.deleted-topics", slicesOf(known, namesPerStep), (keys) =>
      Effect.sync(() => guard.record(keys))
    )
    fork(retriedLater(recordTenants(metadata.image().tenantsById.keys())))

    const removeTopics = Effect.flatMap(guard.staleKeys, (keys) => retriedLater(guard.settle(keys)))
    yield* removeTopics
    const sweep = Effect.andThen(removeTopics, retriedLater(recordTenants(undefined)))
    yield* sweep.pipe(Effect.delay(sweepInterval), Effect.forever, Effect.forkScoped)
    return guard
  })

/** `engine` stores the owners of the names. Returns undefined if they cannot be stored. */
export const make = (groupId: number, engine: ShardEngineService) =>
  Effect.gen(function* () {
    const owners = yield* Effect.result(NameOwners.open(engine, groupId))
    if (owners._tag === "Success") return yield* follow(groupId, owners.success)
    // If records exist and are not kept up to date, the next activation could take a new topic for a deleted one.
    const stored = yield* Effect.orDie(engine.list)
    if (stored.some((id) => shardIdToString(id) === shardIdToString(nameOwnersId))) return yield* Effect.die(owners.failure)
    yield* Effect.logWarning(`topics are identified by their names alone until the next start: ${owners.failure.message}`)
    return undefined
  })
