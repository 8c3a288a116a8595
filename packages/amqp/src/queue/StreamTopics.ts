/**
 * Streams as topics of the cluster: other protocols read and write them, and `effectmq topic` shows and changes them.
 *
 * - A stream is a topic of one partition. Declaring one whose name a topic has gives that topic to AMQP clients.
 * - What its arguments and policies say of how much is kept is the topic's retention; what is changed there later holds.
 * - A topic that was made for a stream goes with it, and a stream with its topic.
 * - In a cluster the topic and its stream are in one shard group.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import type { SourcedShard } from "@effectmq/eventsource/deduplication/DeduplicatingShard"
import { Controller, type ControllerService, stamp } from "@effectmq/metadata/Controller"
import { type Image, nameKey, topicOf } from "@effectmq/metadata/core/image/Image"
import { amqpHomesTopic, has, hostSlot, ownerOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { streamTopicOf } from "@effectmq/metadata/core/placement/withStreams"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { TopicHandle } from "@effectmq/metadata/views/TopicHandle"
import type { QueueSettings } from "@effectmq/queues/QueueSettings"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { streamOfTopic, streamSetting, type Topic, topicSettingName } from "@effectmq/schemas/metadata/Topic"
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { compressionOf, type TopicCompression } from "@effectmq/storage/topics/TopicCompression"
import { openPartition } from "@effectmq/storage/topics/TopicShard"
import * as TopicShards from "@effectmq/storage/topics/TopicShards"
import { checkText } from "@effectmq/metadata/core/deciders/validate"
import { type TopicPartitionsService, topicPartitions } from "@effectmq/topics/TopicPartitions"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { AmqpError } from "../codec/ReplyCode.js"
import { canSpread } from "./canSpread.js"

const isMadeFor = (topic: Topic, queue: string): boolean => streamOfTopic(topic) === queue

/** Whether the topic was made for a stream, or has the name of a queue, which may be one. */
export const isStreamTopic = (image: Image, { name, settings, tenant }: Topic): boolean =>
  settings?.some(({ key }) => key === streamSetting) === true || image.amqpByKey.has(nameKey(tenant, `queue/${name}`))

/** A stream's part of the world, open. */
export interface OpenStream {
  readonly shard: Shard
  /** The same shard with the source ids of its partition, which a mirror reads and stores. */
  readonly partition?: SourcedShard | undefined
  /** No other topic has it, not even after a restore. */
  readonly uniqueName: string
  readonly engineName: string
  /** The name of the topic, unless it was made for this stream. */
  readonly foreignTopic?: string | undefined
  /** The name of the topic, if it was made for this stream. */
  readonly ownTopic?: string | undefined
  /** The filter whose MQTT messages come into the topic. */
  mqttFilter(): string | undefined
  /** Whether a mirror has given the topic further partitions. */
  isSplit(): boolean
  compression?(): TopicCompression | undefined
  /** Its arguments or policies say otherwise now. */
  configure(settings: QueueSettings): void
  readonly remove: Effect.Effect<void, StorageError>
}

const failed = (error: MetadataError): StorageError =>
  definiteError({ reason: "closed", message: `the topic of a stream: ${error.message}`, cause: error })

const deletedAgain = (queue: string): StorageError =>
  definiteError({ reason: "closed", message: `the topic of the stream ${queue} was deleted again` })

/** Several nodes may ask for it, under one id: it is done once, and never to a topic that has taken its name since. */
export const deleteTopicOfStream = (
  controller: ControllerService,
  { name, tenant, topicId }: Topic
): Effect.Effect<void, StorageError> =>
  Effect.flatMap(stamp, ({ atMs }) =>
    controller.submit({ _tag: "DeleteTopic", commandId: `stream-${topicId}`, atMs, tenant, name, topicId })
  ).pipe(
    Effect.asVoid,
    Effect.catchTag("UnknownTopic", () => Effect.void),
    Effect.mapError(failed)
  )

const retentionOf = ({ ageMaxMs, lengthBytesMax }: QueueSettings) => ({
  // Earlier releases stored an age of 0, which no topic can have.
  retentionMs: ageMaxMs || undefined,
  retentionBytes: lengthBytesMax === undefined ? undefined : Math.max(1, lengthBytesMax)
})

/** Only what differs: the other limit may have been set on the topic itself. */
const retentionChange = (last: QueueSettings, now: QueueSettings) => {
  const [before, { retentionBytes, retentionMs }] = [retentionOf(last), retentionOf(now)]
  return {
    ...(retentionMs === before.retentionMs ? {} : { retentionMs: retentionMs ?? null }),
    ...(retentionBytes === before.retentionBytes ? {} : { retentionBytes: retentionBytes ?? null })
  }
}

/** The topic that a stream of this name uses or would use, unless it was created for that stream. */
export const foreignTopicOf = (metadata: MetadataService, tenant: string, queue: string): Topic | undefined => {
  const topic = topicOf(metadata.image(), tenant, streamTopicOf(queue))
  return topic === undefined || isMadeFor(topic, queue) ? undefined : topic
}

export class StreamTopics {
  /** Ends the watch of each open stream's topic. */
  private readonly watches = new Set<() => void>()

  constructor(
    readonly metadata: MetadataService,
    private readonly controller: ControllerService,
    private readonly engines: ShardEnginesService,
    private readonly run: (effect: Effect.Effect<void>) => void,
    /** 0 for a node alone. */
    private readonly nodeId: number,
    private readonly partitions?: TopicPartitionsService
  ) {}

  /** undefined where this process has no metadata: streams are known to AMQP alone. */
  static make(engines: ShardEnginesService, run: (effect: Effect.Effect<void>) => void) {
    return Effect.gen(function* () {
      const metadata = yield* Effect.serviceOption(Metadata)
      const controller = yield* Effect.serviceOption(Controller)
      if (Option.isNone(metadata) || Option.isNone(controller)) return undefined
      const nodeId = (yield* ClusterContext).transport?.nodeId ?? 0
      const topics = new StreamTopics(metadata.value, controller.value, engines, run, nodeId, yield* topicPartitions)
      yield* Effect.addFinalizer(() => Effect.forEach(topics.watches, (stop) => Effect.sync(stop), { discard: true }))
      return topics
    })
  }

  private topicOf(tenant: string, queue: string): Topic | undefined {
    return topicOf(this.metadata.image(), tenant, streamTopicOf(queue))
  }

  foreignTopic(tenant: string, queue: string): Topic | undefined {
    return foreignTopicOf(this.metadata, tenant, queue)
  }

  /** An import checks the streams of other nodes too. */
  private nodeOfHost(tenant: string): number {
    const image = this.metadata.image()
    const slots = topicOf(image, defaultTenant, amqpHomesTopic)
    return (slots && ownerOf(image, slots, hostSlot(tenant, slots.partitions))) ?? this.nodeId
  }

  /** @throws AmqpError where a topic of that name is no stream, or no topic can have these settings */
  check(tenant: string, queue: string, settings?: QueueSettings): void {
    if (settings?.ageMaxMs === 0) {
      throw new AmqpError("preconditionFailed", `invalid arg 'x-max-age' for queue '${queue}': it must be more than 0`)
    }
    const topic = this.topicOf(tenant, queue)
    if (topic === undefined) {
      // A setting of the new topic holds the name of its stream.
      if (checkText("name", queue, 0) === undefined) return
      throw new AmqpError(
        "preconditionFailed",
        `queue ${JSON.stringify(queue)} cannot be a stream: its name has control characters`
      )
    }
    const refused = (why: string) =>
      new AmqpError("preconditionFailed", `queue '${queue}' cannot be a stream: the topic '${topic.name}' ${why}`)
    if (topic.partitions !== 1) throw refused(`has ${topic.partitions} partitions, and a stream has one`)
    const image = this.metadata.image()
    if (canSpread(image) && ownerOf(image, topic, 0) !== undefined) return
    if (!has(image, this.nodeOfHost(tenant), topic, 0)) throw refused("is on another node than the virtual host")
  }

  /** The other shard group that has the stream's topic: somebody created that after the stream was placed. */
  groupElsewhere(tenant: string, queue: string): number | undefined {
    const topic = this.topicOf(tenant, queue)
    const image = this.metadata.image()
    const owner = topic !== undefined && sharesPartitions(image) ? ownerOf(image, topic, 0) : undefined
    return owner === this.nodeId ? undefined : owner
  }

  /** `ended` is called when the topic is deleted, and `changed` after any other change. */
  open(
    tenant: string,
    queue: string,
    settings: QueueSettings,
    engine: Topic["engine"],
    ended: () => void,
    changed: () => void
  ): Effect.Effect<OpenStream, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const topic = this.topicOf(tenant, queue) ?? (yield* this.create(tenant, queue, settings, engine))
      const elsewhere = this.groupElsewhere(tenant, queue)
      // A shard here would be a second partition 0, which only AMQP clients see.
      if (elsewhere !== undefined) {
        const message = `the topic ${topic.name} is in shard group ${elsewhere}, and the stream is not: delete the stream and declare it again`
        return yield* definiteError({ reason: "closed", message })
      }
      const shard = yield* openPartition(this.engines, topic, 0)
      const partition = yield* this.partitions?.deduplicate?.(topic, 0, shard) ?? Effect.succeed(undefined)
      const handle = new TopicHandle(this.metadata, topic)
      if (handle.isClosed) return yield* deletedAgain(queue)
      const follow = (after: Topic, before: Topic) => {
        this.follow(after, before)
        changed()
      }
      const stop = handle.watch({ changed: follow, closed: ended })
      this.watches.add(stop)
      if (handle.latest !== topic) this.follow(handle.latest, topic)
      let last = settings
      return {
        shard,
        partition,
        uniqueName: `${topic.topicId}/${topic.createdAtMs}`,
        engineName: topic.engine,
        foreignTopic: isMadeFor(topic, queue) ? undefined : topic.name,
        ownTopic: isMadeFor(topic, queue) ? topic.name : undefined,
        mqttFilter: () => handle.latest.mqttFilter,
        isSplit: () => handle.latest.partitions > 1,
        compression: () => compressionOf(handle.latest),
        configure: (now) => {
          const change = retentionChange(last, now)
          last = now
          if (Object.keys(change).length > 0) this.run(this.retain(topic, change))
        },
        remove: Effect.suspend(() => {
          stop()
          this.watches.delete(stop)
          return this.remove(handle, queue)
        })
      }
    })
  }

  private create(tenant: string, queue: string, settings: QueueSettings, engine: Topic["engine"]) {
    const name = streamTopicOf(queue)
    const { retentionBytes, retentionMs } = retentionOf(settings)
    const { segmentBytes } = settings
    const wished = {
      engine,
      partitions: 1,
      ...(sharesPartitions(this.metadata.image()) ? { owners: [this.nodeId] } : {}),
      ...(retentionMs === undefined ? {} : { retentionMs }),
      ...(retentionBytes === undefined ? {} : { retentionBytes }),
      settings: [
        { key: streamSetting, value: queue },
        ...(segmentBytes === undefined ? [] : [{ key: topicSettingName.segmentBytes, value: String(segmentBytes) }])
      ]
    }
    return Effect.flatMap(stamp, (stamped) =>
      this.controller.submit({ _tag: "CreateTopic", ...stamped, tenant, name, ...wished })
    ).pipe(
      // Another node was quicker.
      Effect.catchTag("TopicExists", () => Effect.void),
      Effect.mapError(failed),
      Effect.flatMap(() => {
        const made = this.topicOf(tenant, queue)
        return made === undefined ? Effect.fail(deletedAgain(queue)) : Effect.succeed(made)
      })
    )
  }

  private retain({ name, tenant, topicId }: Topic, retention: ReturnType<typeof retentionChange>): Effect.Effect<void> {
    const change = Effect.flatMap(stamp, (stamped) =>
      this.controller.submit({ _tag: "ConfigureTopic", ...stamped, tenant, name, topicId, ...retention })
    )
    return Effect.catch(Effect.asVoid(change), (error) =>
      Effect.annotateLogs(Effect.logWarning("the retention of a stream does not follow its policy"), {
        name,
        error: error.message
      })
    )
  }

  private remove(handle: TopicHandle, queue: string): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const topic = handle.latest
      if (!isMadeFor(topic, queue)) return
      if (!handle.isClosed) yield* deleteTopicOfStream(this.controller, topic)
      if (this.topicOf(topic.tenant, queue) === undefined) yield* TopicShards.remove(this.engines, topic)
    })
  }

  /** The topic of a stream has changed. A new retention applies at once. */
  private follow(topic: Topic, before: Topic): void {
    const { name, partitions, tenant } = topic
    if (partitions > before.partitions) {
      const warning = Effect.logWarning("the consumers of a stream are cancelled, because its topic now has several partitions")
      this.run(Effect.annotateLogs(warning, { tenant, name, partitions }))
    }
    this.run(Effect.ignoreCause(openPartition(this.engines, topic, 0), { log: "Debug" }))
  }
}
