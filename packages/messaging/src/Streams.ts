/**
 * Stored topics that are bound to an MQTT filter: a topic bound to `sensors/#` gets what is published there, by partition of the
 * MQTT topic (key: MQTT topic), and what others append to it reaches MQTT subscribers. Follows the metadata: a binding that is made,
 * changed or removed takes effect at once.
 */
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { shardOptionsOf } from "@effectmq/storage/TopicShard"
import type { Image } from "@effectmq/metadata/core/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { topicHash, type RouteTable, type StreamBinding } from "./core/RouteTable.js"
import type { Message } from "./Message.js"
import { OpeningTopic } from "./OpeningTopic.js"
import type { PendingPublish } from "./Publish.js"
import { StreamPartition, type StreamReaders } from "./StreamPartition.js"
import type { StreamPositions } from "./StreamPositions.js"
import type { Time } from "./Time.js"
import type { TopicPartitionsService } from "./TopicPartitions.js"

interface Bound {
  topic: Topic
  binding: StreamBinding
  readonly partitions: Array<StreamPartition>
}

/** What it takes to give MQTT subscribers what others append. */
export interface StreamFollowing {
  readonly positions: StreamPositions
  readonly run: (effect: Effect.Effect<void>) => void
}

/** Subscribers get records of this age again when a partition is taken over: its lost node may not have passed them on. */
const takeoverReplayMs = 15_000

/** Whether `follow` is to be called again after it has failed so. */
export const isWorthRetry = ({ reason }: StorageError): boolean => reason === "io" || reason === "full" || reason === "not-owner"

export class Streams {
  private readonly boundByTopic = new Map<string, Bound>()
  private readonly openingByTopic = new Map<string, OpeningTopic>()
  /** Topics of the tenant when the metadata were last looked at; undefined before that. */
  private knownTopicIds: ReadonlySet<number> | undefined
  private readers: StreamReaders | undefined
  private lastAppended: StreamPartition | undefined
  /** Messages of other nodes that a queue refused, since the log last said so. */
  private refusedCount = 0
  /** `failedCount` and `unreadableCount` together, when they were last looked at. */
  private droppedCount = 0

  constructor(
    readonly tenant: string,
    private readonly engines: typeof ShardEngines.Service,
    private readonly routes: RouteTable,
    private readonly time: Time,
    private readonly following?: StreamFollowing,
    /** Partitions that other nodes have. */
    private readonly elsewhere?: Pick<TopicPartitionsService, "has" | "appender">
  ) {}

  /** Appends of QoS 0 messages that failed. */
  get failedCount(): number {
    let count = this.sum(({ failedCount }) => failedCount)
    for (const { failedCount } of this.openingByTopic.values()) count += failedCount
    return count
  }

  /** Batches of others that subscribers did not get because they cannot be read. */
  get unreadableCount(): number {
    return this.sum(({ unreadableCount }) => unreadableCount)
  }

  /** Whether publishers should wait: messages come faster than the topic takes them that had the last one. */
  get isCongested(): boolean {
    return this.lastAppended?.shard.isCongested?.() === true
  }

  /** Appends to the stream's partition for the message's topic; `publish.done` follows where one is given. */
  append(binding: StreamBinding, message: Message, publish: PendingPublish | undefined): void {
    if (binding.taker !== undefined) {
      binding.taker.take(message, publish?.route.isReceived === true ? this.received(publish) : publish)
      return
    }
    const partitions = this.boundByTopic.get(binding.topic)?.partitions
    if (partitions === undefined) {
      const opening = this.openingByTopic.get(binding.topic)
      if (opening === undefined) publish?.done(undefined)
      else opening.append(message, publish)
      return
    }
    const partition = partitions[topicHash(message.topic) % partitions.length] as StreamPartition
    this.lastAppended = partition
    partition.append(message, publish)
  }

  /** Subscribers are there: they get what others append from now on, and what was appended while the broker was away. */
  start(readers: StreamReaders): void {
    this.readers = readers
    for (const { partitions, topic } of this.boundByTopic.values()) {
      for (const [index, partition] of partitions.entries()) this.followPartition(topic, partition, index)
    }
  }

  /** Writes how far subscribers have been given what others appended. */
  save(): void {
    const { following } = this
    if (following === undefined) return
    if (this.refusedCount > 0) {
      const line = Effect.logWarning("queues have refused messages that were published on other nodes")
      following.run(Effect.annotateLogs(line, { tenant: this.tenant, count: this.refusedCount }))
      this.refusedCount = 0
    }
    const { failedCount, tenant, unreadableCount } = this
    if (failedCount + unreadableCount > this.droppedCount) {
      const line = Effect.logWarning("messages between MQTT and a bound topic were dropped")
      following.run(Effect.annotateLogs(line, { tenant, qos0NotStored: failedCount, unreadableBatches: unreadableCount }))
    }
    this.droppedCount = failedCount + unreadableCount
    for (const { partitions, topic } of this.boundByTopic.values()) {
      partitions.forEach(({ settled }, index) => {
        if (settled !== undefined) following.positions.set(topic.topicId, index, settled)
      })
    }
  }

  /** Nothing more is given to subscribers. */
  stop(): void {
    for (const { partitions } of this.boundByTopic.values()) for (const partition of partitions) partition.stop()
  }

  /** Appends what has gathered in this tick. */
  flush(): void {
    for (const { partitions } of this.boundByTopic.values()) for (const partition of partitions) partition.flush()
    this.following?.positions.flush()
  }

  /** If the topic is to be bound here, what is published for it waits from now on. The caller must call `follow` next. */
  beginOpening({ mqttFilter, name, tenant }: Topic): void {
    if (tenant !== this.tenant || mqttFilter === undefined) return
    if (this.boundByTopic.has(name) || this.openingByTopic.has(name)) return
    const opening = new OpeningTopic({ topic: name, filter: mqttFilter })
    this.openingByTopic.set(name, opening)
    this.routes.bindStream(opening.binding)
  }

  /** Makes the bindings what the image says. One that fails holds up no other. */
  follow(image: Image): Effect.Effect<void, StorageError> {
    return Effect.gen(this, function* () {
      const topicIds = new Set<number>()
      const wanted = new Map<string, Topic>()
      for (const [, topic] of image.topicsByName) {
        if (topic.tenant !== this.tenant) continue
        topicIds.add(topic.topicId)
        if (topic.mqttFilter !== undefined) wanted.set(topic.name, topic)
      }
      for (const [name, { topic }] of this.boundByTopic) {
        // One that is moved to another engine stays bound: its shards stay the same.
        if (wanted.get(name)?.topicId !== topic.topicId) this.unbind(name)
      }
      const changed = [...wanted.values()].filter((topic) => this.boundByTopic.get(topic.name)?.topic !== topic)
      for (const [name, { binding }] of this.openingByTopic) {
        if (wanted.get(name)?.mqttFilter !== binding.filter) this.endOpening(name)
      }
      for (const topic of changed) this.beginOpening(topic)
      const [errors] = yield* Effect.partition(changed, (topic) =>
        Effect.tapError(this.bind(topic), (error) => Effect.sync(() => this.openingByTopic.get(topic.name)?.failed(error)))
      )
      // A new topic that could not be bound is still new at the next try.
      for (const { name, topicId } of changed) {
        if (!this.boundByTopic.has(name) && this.knownTopicIds?.has(topicId) === false) topicIds.delete(topicId)
      }
      this.following?.positions.keepOnly(new Set([...wanted.values()].map(({ topicId }) => topicId)))
      this.knownTopicIds = topicIds
      const error = errors.find(isWorthRetry) ?? errors[0]
      if (error !== undefined) yield* Effect.fail(error)
    })
  }

  /** Another node sends again what fails here, and holds back all behind it: right for a disk that fails, not for a queue that is full. */
  private received(publish: PendingPublish): Pick<PendingPublish, "done"> {
    return {
      done: (error) => {
        const isRefused = error !== undefined && this.engines.all.every((engine) => engine.fenced() === undefined)
        if (isRefused) this.refusedCount++
        publish.done(isRefused ? undefined : error)
      }
    }
  }

  private sum(of: (partition: StreamPartition) => number): number {
    let sum = 0
    for (const { partitions } of this.boundByTopic.values()) for (const partition of partitions) sum += of(partition)
    return sum
  }

  /** What has waited goes to the topic, if that is bound now. */
  private endOpening(name: string): void {
    const opening = this.openingByTopic.get(name)
    if (opening === undefined) return
    this.openingByTopic.delete(name)
    this.routes.unbindStream(opening.binding)
    for (const [message, publish] of opening.takeWaiting()) this.append(opening.binding, message, publish)
  }

  private unbind(name: string): void {
    const { binding, partitions } = this.boundByTopic.get(name) as Bound
    this.routes.unbindStream(binding)
    for (const partition of partitions) {
      partition.flush()
      partition.stop()
    }
    this.boundByTopic.delete(name)
  }

  /** Binds the topic, or gives the binding that there is what has changed: other options, another filter, more partitions. */
  private bind(topic: Topic): Effect.Effect<void, StorageError> {
    return Effect.gen(this, function* () {
      const engine = yield* this.engines.engine(topic.engine)
      const place = { topic: topic.name, filter: topic.mqttFilter as string }
      const before = this.boundByTopic.get(topic.name)
      const partitions = before?.partitions ?? []
      const beginning = this.beginning(topic)
      // All are opened before any is followed: a failure must leave no follower behind.
      const opened: Array<{ readonly shard: Shard; readonly isRemote: boolean }> = []
      for (let index = 0; index < topic.partitions; index++) {
        const isRemote = this.elsewhere?.has(topic, index) === false
        const shard =
          isRemote && this.elsewhere !== undefined
            ? this.elsewhere.appender(topic, index)
            : yield* engine.open({ tenant: topic.tenant, topic: topic.name, partition: index }, shardOptionsOf(topic))
        opened.push({ shard, isRemote })
      }
      for (const [index, { isRemote, shard }] of opened.entries()) {
        const known = partitions[index]
        if (known?.isRemote === isRemote) {
          known.place = place
          continue
        }
        if (known?.isRemote === true && engine.isShared === true) {
          const recent = yield* shard.offsetForTimestamp(this.time.nowMs() - takeoverReplayMs)
          const positions = this.following?.positions
          positions?.set(topic.topicId, index, Math.max(recent, positions.get(topic.topicId, index) ?? 0))
        }
        known?.flush()
        known?.stop()
        const partition = new StreamPartition(shard, this.time, place, isRemote)
        partitions[index] = partition
        // The node that has it gives subscribers what others append.
        if (isRemote) continue
        if (this.following?.positions.get(topic.topicId, index) === undefined) {
          this.following?.positions.set(topic.topicId, index, beginning === "start" ? 0 : shard.committedOffset())
        }
        this.followPartition(topic, partition, index)
      }
      if (before !== undefined) this.routes.unbindStream(before.binding)
      this.boundByTopic.set(topic.name, { topic, binding: place, partitions })
      this.endOpening(topic.name)
      this.routes.bindStream(place)
    })
  }

  /** Where subscribers begin in partitions of which they have got nothing: what was in a topic before it was bound is not for them. */
  private beginning({ topicId }: Topic): "start" | "end" {
    const wasBound = this.following?.positions.get(topicId, 0) !== undefined
    const wasMadeNow = this.knownTopicIds !== undefined && !this.knownTopicIds.has(topicId)
    return wasBound || wasMadeNow ? "start" : "end"
  }

  private followPartition({ topicId }: Topic, partition: StreamPartition, index: number): void {
    const { following, readers } = this
    if (following === undefined || readers === undefined || partition.isRemote) return
    partition.follow(readers, following.run, following.positions.get(topicId, index) ?? 0)
  }
}
