/**
 * The records of a topic for a named group, with acknowledgements.
 *
 * Invariant: a stored position never passes a record that is not acknowledged. Positions are records of the compacted topic
 * `<name>.positions`, written every second and when the stream ends.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { storageOfTopic } from "@effectmq/cluster/partitions/storageOfTopic"
import { BrokerPublisher } from "@effectmq/messaging/publisher/BrokerPublisher"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { type ReadLimits, TopicReader, type TopicRecord } from "@effectmq/topics/TopicReader"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf, topicWithId } from "@effectmq/metadata/core/image/Image"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { InvalidField, UnknownTopic } from "@effectmq/schemas/metadata/MetadataError"
import type { CommandOf } from "@effectmq/schemas/metadata/MetadataCommand"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"

/** They count only where the topic does not exist yet. */
export type TopicSettings = Pick<
  CommandOf<"CreateTopic">,
  "partitions" | "engine" | "mqttFilter" | "retentionMs" | "retentionBytes" | "cleanup"
>

/** Turns a record into an element of the stream. After `stop`, no further record of its partition is delivered. */
type Deliver<A, E> = (record: TopicRecord, ack: Effect.Effect<void>) => Effect.Effect<A | "skip" | "stop", E>

interface Subscription {
  readonly tenant: string
  readonly name: string
  readonly group: string
  readonly engine: TopicSettings["engine"]
  readonly partitions?: ReadonlyArray<number>
  readonly unacknowledgedMax?: number
}

const idleBackoff = { firstMs: 2, maxMs: 100 }

const existing = (tenant: string, name: string) =>
  Effect.flatMap(Metadata, (metadata) =>
    Effect.mapError(Effect.fromNullishOr(topicOf(metadata.image(), tenant, name)), () => new UnknownTopic({ tenant, name }))
  )

export const ensureTopic = (tenant: string, name: string, settings: TopicSettings) =>
  Effect.gen(function* () {
    if (isReservedTopic(name)) return yield* new InvalidField({ field: "name", value: name, reason: "it is reserved" })
    const metadata = yield* Metadata
    if (topicOf(metadata.image(), tenant, name) === undefined) {
      const engines = yield* ShardEngines
      const hasNoDisk = engines.all.every((engine) => engine.name === "memory")
      const engine = settings.engine ?? (hasNoDisk ? "memory" : "file")
      const storage = yield* storageOfTopic(metadata.image(), engines, { engine })
      const created = (yield* Controller).submit({
        _tag: "CreateTopic",
        ...(yield* stamp),
        tenant,
        name,
        ...settings,
        ...storage
      })
      yield* Effect.catchTag(created, "TopicExists", () => metadata.sync)
    }
    return yield* existing(tenant, name)
  })

const isPassing = ({ reason }: StorageError): boolean => reason === "io" || reason === "not-owner"

/** Waits out a failover, and goes on behind what retention has removed. */
const readOn = (reader: TopicReader, from: number, limits: ReadLimits = {}) =>
  reader.read(from, limits).pipe(
    Effect.catchTag("OffsetOutOfRange", ({ startOffset }) =>
      Effect.succeed({ records: [], nextOffset: Math.max(from, startOffset) })
    ),
    Effect.retry({ while: isPassing, schedule: Schedule.spaced("500 millis") })
  )

/** By key. */
const storedPositions = (topic: Topic) =>
  Effect.gen(function* () {
    const reader = new TopicReader(topic, 0)
    const positions = new Map<string, number>()
    for (let from = 0; ;) {
      const { nextOffset, records } = yield* readOn(reader, from)
      for (const { key, value } of records) positions.set(String(key), Math.max(0, Math.trunc(Number(String(value))) || 0))
      if (nextOffset === from) return positions
      from = nextOffset
    }
  })

class Cursor {
  /** In the order of their offsets. */
  private readonly open = new Set<number>()
  private readonly hasRoom = Latch.makeUnsafe(true)
  private readonly reader: TopicReader
  private emptyReads = 0
  private isStopped = false
  saved: number

  constructor(
    topic: Topic,
    partition: number,
    readonly key: string,
    private next: number,
    private readonly openMax: number
  ) {
    this.reader = new TopicReader(topic, partition)
    this.saved = next
  }

  get position(): number {
    return this.open.values().next().value ?? this.next
  }

  pull<A, E>(deliver: Deliver<A, E>) {
    return Effect.gen({ self: this }, function* () {
      if (this.isStopped) return yield* Effect.never
      yield* this.hasRoom.await
      if (this.emptyReads > 0) yield* Effect.sleep(backoffMs(idleBackoff, this.emptyReads - 1))
      const { nextOffset, records } = yield* readOn(this.reader, this.next, { recordsMax: this.openMax - this.open.size })
      this.emptyReads = nextOffset > this.next ? 0 : this.emptyReads + 1
      for (const { offset } of records) this.open.add(offset)
      this.next = nextOffset
      if (this.open.size >= this.openMax) this.hasRoom.closeUnsafe()
      const delivered: Array<A> = []
      for (const record of records) {
        const ack = Effect.sync(() => this.ack(record.offset))
        const result = yield* deliver(record, ack)
        this.isStopped = result === "stop"
        if (result === "stop") break
        if (result !== "skip") delivered.push(result)
      }
      return delivered
    })
  }

  private ack(offset: number): void {
    if (this.open.delete(offset)) this.hasRoom.openUnsafe()
  }
}

export const subscription = <A, E>(
  { engine, group, name, partitions, tenant, unacknowledgedMax = 10_000 }: Subscription,
  deliver: Deliver<A, E>
) =>
  Stream.unwrap(
    Effect.gen(function* () {
      const publisher = yield* BrokerPublisher
      const topic = yield* existing(tenant, name)
      const all = Array.from({ length: topic.partitions }, (_, partition) => partition)
      const unknown = partitions?.find((partition) => !all.includes(partition))
      if (unknown !== undefined)
        return yield* new InvalidField({ field: "partitions", value: String(unknown), reason: "it does not exist" })
      const isInMemory = topic.engine === "memory"
      const ofPositions = yield* ensureTopic(tenant, `${name}.positions`, {
        cleanup: "compact",
        engine: isInMemory ? "memory" : engine
      })
      // A log in memory uses its offsets again. Positions stay right only where the two are emptied together.
      if (isInMemory && (ofPositions.engine !== "memory" || sharesPartitions((yield* Metadata).image()))) {
        const reason = `a group can follow a topic in memory only on a single node, with ${ofPositions.name} in memory too`
        return yield* new InvalidField({ field: "engine", value: topic.engine, reason })
      }
      const stored = yield* storedPositions(ofPositions)
      const cursorOf = (current: Topic, partition: number): Cursor => {
        // A topic that was deleted and created again has another id.
        const key = `${topic.topicId}/${partition}/${group}`
        return new Cursor(current, partition, key, stored.get(key) ?? 0, Math.max(1, unacknowledgedMax))
      }
      const cursors = (partitions ?? all).map((partition) => cursorOf(topic, partition))
      const metadata = yield* Metadata
      const addCursors = Effect.sync(() => {
        const current = topicWithId(metadata.image(), tenant, name, topic.topicId)
        const count = cursors.length
        while (current !== undefined && cursors.length < current.partitions) cursors.push(cursorOf(current, cursors.length))
        return cursors.slice(count)
      })
      const added = partitions === undefined ? Stream.fromIterableEffectRepeat(Effect.delay(addCursors, 1000)) : Stream.empty
      /** After a failure it is written the next time. */
      const saveOne = (cursor: Cursor) =>
        awaitCallback<void>((resume) => {
          const { key, position } = cursor
          if (position === cursor.saved) return resume(Effect.void)
          const content = { payload: Buffer.from(String(position)), headers: [], isDurable: true }
          const sender = { tenant, clientId: "$code", skipsInterceptors: true }
          publisher.publish(sender, { to: "topic", topic: ofPositions.name, key }, content, (failure) => {
            if (failure === undefined) cursor.saved = position
            resume(
              failure ? Effect.logWarning(`the position of ${group} in ${name} is not stored: ${failure.reason}`) : Effect.void
            )
          })
        })
      const save = Effect.suspend(() => Effect.forEach([...cursors], saveOne, { concurrency: "unbounded", discard: true }))
      yield* Effect.addFinalizer(() => save)
      yield* Effect.forkScoped(save.pipe(repeatEvery(1000)))
      return Stream.flatMap(
        Stream.concat(Stream.fromIterable([...cursors]), added),
        (cursor) => Stream.fromIterableEffectRepeat(cursor.pull(deliver)),
        { concurrency: "unbounded", bufferSize: 1 }
      )
    })
  )
