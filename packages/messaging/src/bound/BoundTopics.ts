/**
 * Keeps the bindings and the open partitions of a tenant's bound topics in step with the metadata. A binding that is made, changed or removed
 * takes effect at once, and messages wait in an `OpeningTopic` until its partitions are open.
 */
import type { GroupTables } from "@effectmq/metadata/core/placement/Groups"
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import type { TopicCompression } from "@effectmq/storage/topics/TopicCompression"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import { type Image, nameKey } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import type { RouteTable } from "../routing/core/RouteTable.js"
import type { StreamBinding } from "../routing/core/StreamBinding.js"
import type { Takers } from "./Takers.js"
import type { Message } from "../messages/Message.js"
import { OpeningTopic } from "./OpeningTopic.js"
import type { PendingPublish } from "../routing/Publish.js"
import { StreamPartition, type StreamReaders } from "./StreamPartition.js"
import { takeoverReplayFromMs } from "./takeoverReplayFromMs.js"
import type { StreamPositions } from "./StreamPositions.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { TopicPartitionsService } from "@effectmq/topics/TopicPartitions"
import type { Delta, TableDelta } from "@effectmq/metadata/core/image/Delta"
import { topicsWithFilter } from "@effectmq/metadata/core/image/topicSummaries"

interface Bound {
  topic: Topic
  binding: StreamBinding
  readonly partitions: Array<StreamPartition>
}

interface OpenedPartition {
  readonly shard: Shard
  readonly isRemote: boolean
  /** Set where the partition is taken over from another node. */
  readonly replayFrom?: number | undefined
}

/** What it takes to give MQTT subscribers what others append. */
export interface StreamFollowing {
  readonly positions: StreamPositions
  readonly run: (effect: Effect.Effect<void>) => void
}

/** The partitions that other shard groups have. */
export type OtherPartitions = Pick<TopicPartitionsService, "has" | "appender"> &
  Partial<Pick<TopicPartitionsService, "look" | "deduplicate">>

export interface BoundTopicsParts {
  readonly tenant: string
  readonly engines: typeof ShardEngines.Service
  readonly routes: Pick<RouteTable, "bindStream" | "unbindStream">
  readonly time: Time
  readonly takers: Takers
  readonly following: StreamFollowing | undefined
  readonly elsewhere: OtherPartitions | undefined
  readonly compressionOf: ((topic: Topic) => TopicCompression | undefined) | undefined
  /** Appends a message that has waited for its topic to open. */
  readonly append: (binding: StreamBinding, message: Message, publish: PendingPublish | undefined) => void
}

/** Whether `follow` is to be called again after it has failed so. */
export const isWorthRetry = ({ reason }: StorageError): boolean => reason === "io" || reason === "full" || reason === "not-owner"

export class BoundTopics {
  private readonly boundByTopic = new Map<string, Bound>()
  private readonly openingByTopic = new Map<string, OpeningTopic>()
  /** The topics at the last `follow`, or after later changes that involved no filter. It is undefined before the first `follow`. */
  private followedTopics: Image["topicsByName"] | undefined
  /** The tenant's topics that were created without a filter and are not in `followedTopics`. */
  private readonly laterTopicIds = new Set<number>()
  private readers: StreamReaders | undefined
  /** Topics with a filter, as the metadata were last seen. */
  private wantedByName: ReadonlyMap<string, Topic> = new Map()
  /** Topics whose shards are being opened now. */
  private readonly busyTopicIds = new Set<number>()
  /** Topics that were created with a filter and have not opened yet. */
  private readonly newTopicIds = new Set<number>()
  /** The groups and nodes at the last `follow`. */
  private groups: GroupTables | undefined
  private hasStopped = false
  private isRelaying = true
  /** The partitions that `Streams.save` looks at next. */
  readonly changed = new Set<StreamPartition>()

  constructor(private readonly parts: BoundTopicsParts) {}

  /** The topics whose partitions are open, by name. */
  get bound(): ReadonlyMap<string, Readonly<Bound>> {
    return this.boundByTopic
  }

  /** The topics whose partitions are not open yet, by name. */
  get opening(): ReadonlyMap<string, OpeningTopic> {
    return this.openingByTopic
  }

  /** All topics of the tenant that have a filter. */
  get wanted(): Iterable<Topic> {
    return this.wantedByName.values()
  }

  get recordRules(): StreamReaders["recordRules"] {
    return this.readers?.recordRules
  }

  get isStopped(): boolean {
    return this.hasStopped
  }

  /** No topic is bound or opening. */
  get isIdle(): boolean {
    return this.wantedByName.size + this.busyTopicIds.size === 0
  }

  /** Subscribers are there: they get what others append from now on, and what was appended while the broker was away. */
  start(readers: StreamReaders): void {
    this.readers = readers
    for (const { partitions, topic } of this.boundByTopic.values()) {
      for (const [index, partition] of partitions.entries()) this.followPartition(topic, partition, index)
    }
  }

  /** Nothing more is given to subscribers. */
  stop(): void {
    this.hasStopped = true
    this.stopRelaying()
  }

  /** Subscribers get no further records of other producers. Appends continue. */
  stopRelaying(): void {
    this.isRelaying = false
    for (const { partitions } of this.boundByTopic.values()) for (const partition of partitions) partition.stop()
  }

  /** What is published to the topic's filter goes to it, or waits for it, from now on. The caller must call `follow` next. */
  beginOpening({ mqttFilter, name, tenant }: Topic): void {
    if (tenant !== this.parts.tenant || mqttFilter === undefined) return
    const bound = this.boundByTopic.get(name)
    const known = bound ?? this.openingByTopic.get(name)
    if (known?.binding.filter === mqttFilter) return
    const binding = { topic: name, filter: mqttFilter }
    if (known === undefined) this.openingByTopic.set(name, new OpeningTopic(binding))
    else {
      this.parts.routes.unbindStream(known.binding)
      known.binding = binding
    }
    for (const partition of bound?.partitions ?? []) partition.place = binding
    this.parts.routes.bindStream(binding)
  }

  /** Takes note of a change of topics. False where no filter is involved: then `follow` is not needed. */
  noteChange({ added, changed, removed }: TableDelta<Topic>, images?: Pick<Delta, "after" | "before">): boolean {
    const touched = [
      ...added.values(),
      ...removed.values(),
      ...[...changed.values()].flatMap(({ after, before }) => [before, after])
    ]
    if (touched.some(({ mqttFilter, tenant }) => tenant === this.parts.tenant && mqttFilter !== undefined)) return true
    for (const { topicId } of removed.values()) this.laterTopicIds.delete(topicId)
    // An earlier table would keep the deleted topics of all tenants in memory.
    if (images !== undefined && images.before.topicsByName === this.followedTopics)
      this.followedTopics = images.after.topicsByName
    else for (const { tenant, topicId } of added.values()) if (tenant === this.parts.tenant) this.laterTopicIds.add(topicId)
    return false
  }

  /** Makes the routes what the image says at once, then opens the topics. One that is slow or fails holds up no other. Calls may overlap. */
  follow(image: Image): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const wanted = topicsWithFilter(image).filter(({ tenant }) => tenant === this.parts.tenant)
      const before = this.wantedByName
      this.wantedByName = new Map(wanted.map((topic) => [topic.name, topic]))
      this.groups = { groupsById: image.groupsById, nodesById: image.nodesById }
      // One that is moved to another engine stays bound: its shards stay the same.
      for (const topic of before.values()) if (this.latest(topic) === undefined) this.unbind(topic)
      for (const topic of wanted) {
        this.beginOpening(topic)
        // All of a topic that is created with a filter is for subscribers, however late it opens.
        if (this.isUnknown(topic)) this.newTopicIds.add(topic.topicId)
      }
      this.parts.following?.positions.keepOnly(new Set(wanted.map(({ topicId }) => topicId)))
      this.followedTopics = image.topicsByName
      this.laterTopicIds.clear()
      const changed = wanted.filter((topic) => this.boundByTopic.get(topic.name)?.topic !== topic)
      const [, errors] = yield* Effect.partition(changed, (topic) => this.bindLatest(topic), { concurrency: "unbounded" })
      const error = errors.find(isWorthRetry) ?? errors[0]
      if (error !== undefined) yield* Effect.fail(error)
    })
  }

  private isUnknown({ name, tenant, topicId }: Topic): boolean {
    if (this.followedTopics === undefined || this.laterTopicIds.has(topicId)) return false
    return this.followedTopics.get(nameKey(tenant, name))?.topicId !== topicId
  }

  /** The current state of the topic, or undefined if it is no longer to be bound. */
  latest({ name, topicId }: Topic): Topic | undefined {
    const topic = this.wantedByName.get(name)
    return topic?.topicId === topicId && !this.hasStopped ? topic : undefined
  }

  /** One call at a time works on a topic, and also takes the changes that come meanwhile. */
  private bindLatest(known: Topic): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const topic = this.latest(known)
      if (topic === undefined || this.busyTopicIds.has(topic.topicId)) return
      this.busyTopicIds.add(topic.topicId)
      const release = Effect.sync(() => this.busyTopicIds.delete(topic.topicId))
      const outcome = yield* Effect.result(Effect.ensuring(this.bind(topic), release))
      if (this.latest(topic) !== topic) return yield* this.bindLatest(topic)
      if (outcome._tag === "Failure") this.openingByTopic.get(topic.name)?.failed(outcome.failure)
      yield* Effect.fromResult(outcome)
    })
  }

  private unbind({ name, topicId }: Topic): void {
    this.newTopicIds.delete(topicId)
    const bound = this.boundByTopic.get(name)
    const opening = this.openingByTopic.get(name)
    this.boundByTopic.delete(name)
    this.openingByTopic.delete(name)
    const binding = (bound ?? opening)?.binding
    if (binding !== undefined) this.parts.routes.unbindStream(binding)
    opening?.failed(definiteError({ reason: "closed", message: `topic ${name} was unbound before it opened` }))
    for (const partition of bound?.partitions ?? []) {
      partition.flush()
      partition.stop()
    }
  }

  /** Binds the topic, or gives the binding that there is what has changed: other options, other owners, more partitions. */
  private bind(topic: Topic): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const [groups, seenAtMs] = [this.groups, this.parts.time.nowMs()]
      const engine = yield* this.parts.engines.engine(topic.engine)
      if (engine.isShared === true) {
        // Each opening waits for an object store, so they run together here, and the loop below finds the shards open.
        const isWanted = (index: number) => this.latest(topic) !== undefined && this.parts.elsewhere?.has(topic, index) !== false
        const open = (index: number) =>
          Effect.suspend(() => (isWanted(index) ? openPartitionIn(engine, topic, index) : Effect.void))
        yield* Effect.forEach(Array(topic.partitions).keys(), open, { concurrency: 16, discard: true })
      }
      // All are opened before any is followed: a failure must leave no follower behind.
      const opened: Array<OpenedPartition> = []
      for (let index = 0; index < topic.partitions && this.latest(topic) !== undefined; index++) {
        if (this.parts.elsewhere?.has(topic, index) === false) {
          const current = () => this.latest(topic) && this.boundByTopic.get(topic.name)?.partitions[index]
          const needsOutcome = () => (current()?.exactlyOnce.count ?? 0) > 0
          // A congested partition holds its publishers back, so it does not wait longer.
          const isUnawaited = () => current()?.awaited.count === 0 && current()?.target.isCongested?.() !== true
          opened.push({ shard: this.parts.elsewhere.appender(topic, index, needsOutcome, isUnawaited), isRemote: true })
          continue
        }
        const plain = yield* openPartitionIn(engine, topic, index)
        const shard = yield* this.parts.elsewhere?.deduplicate?.(topic, index, plain) ?? Effect.succeed(plain)
        const bound = this.boundByTopic.get(topic.name)
        const replayFrom =
          engine.isShared === true && bound?.partitions[index]?.isRemote === true
            ? yield* shard.offsetForTimestamp(takeoverReplayFromMs(groups, bound.topic.owners?.[index], seenAtMs))
            : undefined
        opened.push({ shard, isRemote: false, replayFrom })
      }
      if (this.latest(topic) !== undefined) this.attach(topic, opened)
    })
  }

  private attach(topic: Topic, opened: ReadonlyArray<OpenedPartition>): void {
    const { name, topicId } = topic
    const before = this.boundByTopic.get(name)
    const opening = this.openingByTopic.get(name)
    const { binding } = before ?? (opening as OpeningTopic)
    const partitions = before?.partitions ?? []
    const positions = this.parts.following?.positions
    const compression = () => this.parts.compressionOf?.(this.latest(topic) ?? topic)
    // What was in a topic before it was bound is not for subscribers.
    const wasBound = this.newTopicIds.delete(topicId) || positions?.get(topicId, 0) !== undefined
    for (const [index, { isRemote, replayFrom, shard }] of opened.entries()) {
      const known = partitions[index]
      if (known?.isRemote === isRemote) continue
      known?.flush()
      known?.stop()
      if (known?.settled !== undefined) positions?.set(topicId, index, known.settled)
      // An append that is still on its way to the owner must not be overtaken or given up, so its appender stays through all later moves.
      const forwarding = known?.isForwarding === true ? known : undefined
      const partition = new StreamPartition(
        shard,
        this.parts.time,
        binding,
        isRemote,
        this.parts.takers,
        forwarding?.target,
        compression
      )
      partition.sourceName = `${topicId}/${topic.createdAtMs}/${index}`
      partition.index = index
      if (this.parts.following !== undefined) partition.changed = this.changed
      if (forwarding !== undefined) {
        partition.exactlyOnce = forwarding.exactlyOnce
        partition.awaited = forwarding.awaited
      }
      partitions[index] = partition
      // The node that has it gives subscribers what others append.
      if (isRemote) continue
      const isAdded = before !== undefined && known === undefined
      const position = positions?.get(topicId, index) ?? replayFrom ?? (wasBound || isAdded ? 0 : shard.committedOffset())
      positions?.set(topicId, index, Math.max(position, replayFrom ?? 0))
      this.followPartition(topic, partition, index)
    }
    this.boundByTopic.set(name, { topic, binding, partitions })
    this.openingByTopic.delete(name)
    for (const [message, publish] of opening?.takeWaiting() ?? []) this.parts.append(binding, message, publish)
  }

  private followPartition({ topicId }: Topic, partition: StreamPartition, index: number): void {
    const { readers } = this
    const { following } = this.parts
    if (following === undefined || readers === undefined || partition.isRemote || !this.isRelaying) return
    partition.follow(readers, following.run, following.positions.get(topicId, index) ?? 0)
  }
}
