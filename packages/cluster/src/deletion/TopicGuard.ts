/**
 * Ties the shards of one group to the id of their topic, as Kafka does with the file `partition.metadata` (KIP-516).
 *
 * Invariants
 * - A shard is opened for a topic only while `NameOwners` names that topic. The shards of an earlier topic of the name are removed first, and the
 *   new id is durable before the first record is. So a topic never shows another's records, and a late removal never hits the newer topic.
 * - Shards are removed only if the metadata prove that their topic was deleted. Shards without a record, or with one of other metadata, go to the
 *   topic that has their name.
 */
import { forEachInSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { historyOf, includesHistory } from "@effectmq/metadata/core/cluster/histories"
import { type Image, nameKey, topicWithId } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { byTopicId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import type { TopicShardOptions } from "@effectmq/storage/topics/TopicShard"
import { partitionsIn } from "@effectmq/storage/topics/TopicShards"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { isRecoveredSince, isRestoredSince, isTenantKey, type NameOwner, type NameOwners } from "./NameOwners.js"
import { Wakeup } from "../Wakeup.js"

const lookMs = 5

const deleted = ({ topic }: ShardId) => definiteError({ reason: "not-owner", message: `the topic ${topic} was deleted` })

const unconfirmed = ({ message }: { readonly message: string }) =>
  definiteError({ reason: "not-owner", message: `the metadata may be older than the stored topics: ${message}` })

export class TopicGuard {
  private readonly oneAtATime = inTurns(1)
  /** Openings and removals that have begun. */
  private readonly callsByKey = new Map<string, number>()
  /** The partitions of a topic share their options below this guard too. */
  private readonly plainOptions = new LargeWeakMap<TopicShardOptions, ShardOptions>(byTopicId)
  /** The topics at the last search that found no stale name. Only a change of topics makes a name stale. */
  private cleanTopics: Image["topicsByName"] | undefined

  constructor(
    private readonly groupId: number,
    private readonly engines: ShardEnginesService,
    private readonly metadata: MetadataService,
    private readonly owners: NameOwners,
    /** A removal runs to its end even if its caller is interrupted. Otherwise it could still be under way when the name has a new owner. */
    private readonly fork: (work: Effect.Effect<void, StorageError>) => Fiber.Fiber<void, StorageError>
  ) {}

  /** The names whose shards belong to a topic that the metadata do not have. */
  readonly staleKeys: Effect.Effect<ReadonlyArray<string>> = Effect.gen({ self: this }, function* () {
    const { topicsByName } = this.metadata.image()
    const stale: Array<string> = []
    if (topicsByName === this.cleanTopics) return stale
    yield* visitInSteps(
      "cluster.topic-guard",
      [...this.owners.byKey.keys()],
      (key) => !isTenantKey(key) && this.isStale(key) && stale.push(key)
    )
    if (stale.length === 0) this.cleanTopics = topicsByName
    return stale
  })

  /** Records the topics whose names have no other owner. */
  record(keys: Iterable<string>): void {
    const image = this.metadata.image()
    this.owners.set([...keys].flatMap((key) => (this.isStale(key) ? [] : [[key, this.ownerOf(image, key)] as const])))
  }

  /** Records the topics that were deleted before the start had recorded them, so that a successor does not get their shards. */
  recordDeleted(before: Image, keys: Iterable<string>): void {
    const unrecorded = [...keys].filter((key) => !this.owners.byKey.has(key))
    if (unrecorded.length > 0) this.owners.set(unrecorded.map((key) => [key, this.ownerOf(before, key)]))
  }

  /** Removes the shards of deleted topics under these names, and gives each name to the topic that has it now. */
  settle(keys: ReadonlyArray<string>): Effect.Effect<void, StorageError> {
    const settleNow = Effect.gen({ self: this }, function* () {
      const isUncertain = (key: string) => this.isStale(key) && !this.wasDeleted(this.metadata.image(), key)
      if (keys.some(isUncertain)) yield* Effect.mapError(this.metadata.sync, unconfirmed)
      const image = this.metadata.image()
      const stale = keys.filter((key) => this.isStale(key) && !this.callsByKey.has(key))
      yield* this.remove(new Set(stale.filter((key) => this.wasDeleted(image, key))))
      yield* this.owners.store(stale.map((key) => [key, this.ownerOf(image, key)]))
      // The new owners were chosen by an image that may be older than the last search.
      this.cleanTopics = undefined
      // A topic may have been created while its name was being released.
      this.record(stale)
    }).pipe(this.oneAtATime)
    return Effect.gen({ self: this }, function* () {
      while (keys.some((key) => this.isStale(key))) {
        if (keys.some((key) => this.isStale(key) && !this.callsByKey.has(key))) yield* Fiber.join(this.fork(settleNow))
        else yield* new Wakeup().sleep(lookMs)
      }
    })
  }

  removeDeleted(tenant: string, name: string): Effect.Effect<void, StorageError> {
    return this.settle([nameKey(tenant, name)])
  }

  /** Opens the shard once the shards of earlier topics of its name are removed. Fails if `given` names a topic that was deleted. */
  open(engine: ShardEngineService, id: ShardId, given: TopicShardOptions): Effect.Effect<Shard, StorageError> {
    return this.forTopic(id, given.topicId, engine.open(id, given.topicId === undefined ? given : this.withoutTopicId(given)))
  }

  removeShard(engine: ShardEngineService, id: ShardId): Effect.Effect<void, StorageError> {
    return this.counted(nameKey(id.tenant, id.topic), engine.remove(id))
  }

  private withoutTopicId(given: TopicShardOptions): ShardOptions {
    const known = this.plainOptions.get(given)
    if (known !== undefined) return known
    const { topicId: _, ...options } = given
    this.plainOptions.set(given, options)
    return options
  }

  private forTopic<A>(id: ShardId, topicId: number | undefined, open: Effect.Effect<A, StorageError>) {
    if (isReservedTopic(id.topic)) return open
    const key = nameKey(id.tenant, id.topic)
    const attempt: Effect.Effect<A, StorageError> = Effect.suspend(() => {
      if (topicId !== undefined && topicWithId(this.metadata.image(), id.tenant, id.topic, topicId) === undefined)
        return deleted(id)
      return this.isStale(key) ? Effect.andThen(this.settle([key]), attempt) : this.counted(key, open)
    })
    return attempt
  }

  private counted<A>(key: string, call: Effect.Effect<A, StorageError>): Effect.Effect<A, StorageError> {
    const count = (change: number) =>
      Effect.sync(() => {
        const calls = (this.callsByKey.get(key) ?? 0) + change
        if (calls === 0) this.callsByKey.delete(key)
        else this.callsByKey.set(key, calls)
      })
    return Effect.acquireUseRelease(
      count(1),
      () => call,
      () => count(-1)
    )
  }

  private isStale(key: string): boolean {
    const owner = this.owners.byKey.get(key)
    return owner !== undefined && owner.topicId !== this.metadata.image().topicsByName.get(key)?.topicId
  }

  private ownerOf(image: Image, key: string): NameOwner | undefined {
    const topic = image.topicsByName.get(key)
    return topic && { history: historyOf(image, this.groupId), topicId: topic.topicId, createdAtMs: topic.createdAtMs }
  }

  /** The name must be stale. A topic's id is the version of the metadata that created it, so an older image proves nothing. */
  private wasDeleted(image: Image, key: string): boolean {
    const owner = this.owners.byKey.get(key) as NameOwner
    const { topicId = Number.POSITIVE_INFINITY } = owner
    const successor = image.topicsByName.get(key)
    // Release 0.6.0 could store records of the successor without its id, so its record does not prove whose the shards are.
    if (successor !== undefined && owner.createdAtMs === undefined) return false
    if (owner.history === historyOf(image, this.groupId)) return topicId <= image.version
    if (includesHistory(image, owner.history, topicId)) return true
    // The recovered metadata include the creation of this topic, so they can lack the topic only because it was deleted.
    const isNewerThanSuccessor = successor !== undefined && topicId > successor.topicId
    if (!isNewerThanSuccessor && isRecoveredSince(image, this.groupId, owner, topicId)) return true
    return (
      successor !== undefined && topicId < successor.topicId && isRestoredSince(image, this.groupId, owner, successor.topicId)
    )
  }

  /** A shared store has the topic's time of creation in its names, and removes deleted topics by itself. */
  private remove(keys: ReadonlySet<string>): Effect.Effect<void, StorageError> {
    const removeFrom = (engine: ShardEngineService, key: string) => {
      const [tenant, topic] = [key.slice(0, key.indexOf("/")), key.slice(key.indexOf("/") + 1)]
      const removeOne = (partition: number) =>
        Effect.andThen(
          engine.remove({ tenant, topic, partition }),
          Effect.annotateLogs(Effect.logDebug("removed a partition of a deleted topic"), { tenant, topic, partition })
        )
      return Effect.flatMap(partitionsIn(this.engines, engine, { tenant, name: topic }), (all) =>
        forEachInSteps("cluster.topic-guard", all, removeOne)
      )
    }
    return forEachInSteps(
      "cluster.topic-guard",
      this.engines.all.filter(({ isShared }) => isShared !== true),
      (engine) => forEachInSteps("cluster.topic-guard", keys, (key) => removeFrom(engine, key))
    )
  }
}
