import { expect, it } from "@effect/vitest"
import { soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import { type ActiveGroup, ShardGroups } from "@effectmq/cluster/ShardGroups"
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { giveBack, lend } from "@effectmq/storage/batches/LentBatch"
import type { AppendCallback } from "@effectmq/storage/Shard"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { shardOptionsOf } from "@effectmq/storage/topics/TopicShard"
import * as StoredShards from "@effectmq/storage/topics/TopicShards"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { onTestFinished, vi } from "vitest"
import { makePartitionWriters } from "../src/PartitionWriters.js"
import * as TopicPartitions from "../src/TopicPartitions.js"
import { shardFinder, TopicReader } from "../src/TopicReader.js"

const isActive = vi.fn(() => true)

/** One active group, so that appends take the path between groups. */
const oneGroup = Layer.succeed(ShardGroups, {
  register: (controller) =>
    Effect.map(controller({ groupId: 1, ownership: soleOwnership, provide: () => {} } as unknown as ActiveGroup), (value) => ({
      get: () => (isActive() ? value : undefined),
      all: () => (isActive() ? [value] : [])
    })),
  start: Effect.void,
  progress: () => [],
  beforeStop: () => {},
  replicaOf: () => undefined,
  pauseCommits: () => Effect.succeed([])
})

const services = TopicPartitions.layer.pipe(
  Layer.provideMerge(
    Layer.mergeAll(
      MetadataStore.layerMemory({
        node: { nodeId: 1, name: "node-1", version: "0.11.0", addresses: [], roles: ["meta", "broker"] }
      }),
      ShardEngines.layer({}),
      oneGroup
    )
  )
)

it.live.each([
  [false, "unknown"],
  [true, 0]
] as const)("an append with an unknown outcome, whose sender needs the outcome: %s", ([needsOutcome, outcome]) =>
  Effect.gen(function* () {
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant: "default", name: "t", engine: "memory" })
    const topic = topicOf((yield* Metadata).image(), "default", "t") as Topic
    const engine = yield* (yield* ShardEngines.ShardEngines).engine("memory")
    const shard = yield* engine.open({ tenant: "default", topic: "t", partition: 0 }, shardOptionsOf(topic))
    const append = shard.append.bind(shard)
    const unknown = withUnknownOutcome(new StorageError({ reason: "io", message: "no quorum" }))
    vi.spyOn(shard, "append").mockImplementationOnce((batch, done) => append(batch, () => done(unknown, -1)))

    const appender = (yield* TopicPartitions.TopicPartitions).appender(topic, 0, () => needsOutcome)
    const builder = new RecordBatchBuilder()
    builder.append(1, "key", Buffer.from("value"))
    const answer = yield* Effect.callback<number | string>((resume) => {
      appender.append(builder.finish(), (error, offset) =>
        resume(Effect.succeed(error?.isOutcomeUnknown === true ? "unknown" : offset))
      )
    })
    expect([answer, shard.endOffset()]).toEqual([outcome, 1])
  }).pipe(Effect.provide(services))
)

it.live.each([
  { awaitedFromMs: 90_000, attemptsAtMs: [30_000], outcome: 0 },
  { awaitedFromMs: 90_000, attemptsAtMs: [70_000], outcome: "failed" },
  { awaitedFromMs: 0, attemptsAtMs: [30_000], outcome: "failed" },
  { awaitedFromMs: 21_000, attemptsAtMs: [20_000, 22_000], outcome: 0 },
  { awaitedFromMs: 21_000, attemptsAtMs: [20_000, 32_000], outcome: "failed" }
])(
  "an append waits ten seconds for its owner once it is awaited, and a minute at most: %j",
  ({ attemptsAtMs, awaitedFromMs, outcome }) =>
    Effect.gen(function* () {
      yield* (yield* Controller).submit({
        _tag: "CreateTopic",
        ...(yield* stamp),
        tenant: "default",
        name: "t",
        engine: "memory"
      })
      const topic = topicOf((yield* Metadata).image(), "default", "t") as Topic
      const now = performance.now.bind(performance)
      let passedMs = 0
      const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + passedMs)
      onTestFinished(() => clock.mockRestore())
      for (const atMs of attemptsAtMs)
        isActive.mockImplementationOnce(() => {
          passedMs = atMs
          return false
        })

      const appender = (yield* TopicPartitions.TopicPartitions).appender(topic, 0, undefined, () => passedMs < awaitedFromMs)
      const builder = new RecordBatchBuilder()
      builder.append(1, "key", Buffer.from("value"))
      const answer = yield* Effect.callback<number | string>((resume) => {
        appender.append(builder.finish(), (error, offset) => resume(Effect.succeed(error === undefined ? offset : "failed")))
      })
      expect(answer).toBe(outcome)
    }).pipe(Effect.provide(services))
)

it.live("an append that is repeated after a failover does not read memory that the first attempt has given back", () =>
  Effect.gen(function* () {
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant: "default", name: "t", engine: "memory" })
    const topic = topicOf((yield* Metadata).image(), "default", "t") as Topic
    const engine = yield* (yield* ShardEngines.ShardEngines).engine("memory")
    const shard = yield* engine.open({ tenant: "default", topic: "t", partition: 0 }, shardOptionsOf(topic))
    const append = shard.append.bind(shard)
    // The owner commits the first batch, and loses the shard group before the second.
    vi.spyOn(shard, "append")
      .mockImplementationOnce((batch, done) => {
        const offset = append(Buffer.from(batch), done)
        giveBack(batch)
        return offset
      })
      .mockImplementationOnce((_, done) => {
        queueMicrotask(() => done(new StorageError({ reason: "not-owner", message: "a new epoch" }), -1))
        return -1
      })

    const appender = (yield* TopicPartitions.TopicPartitions).appender(topic, 0)
    const answers = ["first", "second"].map((value) => {
      const builder = new RecordBatchBuilder()
      builder.append(1, "key", Buffer.from(value))
      const batch = builder.finish()
      lend(batch, () => batch.fill(0))
      return new Promise((resolve) => appender.append(batch, (error, offset) => resolve(error?.message ?? offset)))
    })
    expect([yield* Effect.promise(() => Promise.all(answers)), shard.endOffset()]).toEqual([[0, 1], 2])
  }).pipe(Effect.provide(services))
)

it.live("an append that is repeated after its topic was deleted does not reach the next topic of that name", () =>
  Effect.gen(function* () {
    const [controller, metadata] = [yield* Controller, yield* Metadata]
    const name = { tenant: "default", name: "t" }
    const create = Effect.gen(function* () {
      yield* controller.submit({ _tag: "CreateTopic", ...(yield* stamp), ...name, engine: "memory" })
      return topicOf(metadata.image(), "default", "t") as Topic
    })
    const topic = yield* create
    const engine = yield* (yield* ShardEngines.ShardEngines).engine("memory")
    const shard = yield* engine.open({ tenant: "default", topic: "t", partition: 0 }, shardOptionsOf(topic))
    const firstAttempt = new Promise<AppendCallback>((resolve) =>
      vi.spyOn(shard, "append").mockImplementationOnce((_, done) => {
        resolve(done)
        return -1
      })
    )
    const appender = (yield* TopicPartitions.TopicPartitions).appender(topic, 0)
    const builder = new RecordBatchBuilder()
    builder.append(1, "key", Buffer.from("value"))
    const answer = new Promise((resolve) =>
      appender.append(builder.finish(), (error, offset) => resolve(error?.message ?? offset))
    )

    const done = yield* Effect.promise(() => firstAttempt)
    yield* controller.submit({ _tag: "DeleteTopic", ...(yield* stamp), ...name })
    yield* create
    done(new StorageError({ reason: "not-owner", message: "a new epoch" }), -1)
    expect(yield* Effect.promise(() => answer)).toContain("topic t was deleted")
  }).pipe(Effect.provide(services))
)

it.live("a record with a source id is stored once, and the records beside it get their offsets", () =>
  Effect.gen(function* () {
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant: "default", name: "t", engine: "memory" })
    const topic = topicOf((yield* Metadata).image(), "default", "t") as Topic
    const writers = yield* makePartitionWriters
    const record = { timestampMs: 1, key: undefined, value: Buffer.from("the same"), headers: [] }
    const append = (sourceId?: string) =>
      new Promise((resolve) => writers.append(topic, 0, [record], (error, offset) => resolve(error ?? offset), sourceId))
    yield* writers.appendOne(topic, 0, record, sourceIdOf(1))
    const answers = yield* Effect.promise(() => Promise.all([append(sourceIdOf(1)), append(), append(sourceIdOf(2)), append()]))
    expect([answers[1], answers[3]]).toEqual([1, 3])
  }).pipe(Effect.scoped, Effect.provide(services))
)

it.live(
  "reads wait for an owner that does not have the partition yet, but not for ever and not for each partition",
  () =>
    Effect.gen(function* () {
      yield* (yield* Controller).submit({
        _tag: "CreateTopic",
        ...(yield* stamp),
        tenant: "default",
        name: "t",
        engine: "memory"
      })
      const topic = topicOf((yield* Metadata).image(), "default", "t") as Topic
      const look = (yield* TopicPartitions.TopicPartitions).look(topic, 0)
      isActive.mockReturnValueOnce(false)
      const shard = yield* look
      isActive.mockReturnValueOnce(false)
      expect((yield* shard.read(0, { bytesMax: 1 })).batches).toEqual([])
      isActive.mockReturnValueOnce(false)
      expect(yield* shard.offsetForTimestamp(0)).toBe(0)

      onTestFinished(() => void isActive.mockReset())
      isActive.mockReturnValue(false)
      expect((yield* Effect.flip(look)).message).toBe("the node does not have partition 0 of t")
      isActive.mockClear()
      yield* Effect.flip(look)
      expect(isActive).toHaveBeenCalledOnce()
    }).pipe(Effect.provide(services)),
  30_000
)

it.live("the ends of many partitions come in their order, with a reason for each that is missing", () =>
  Effect.gen(function* () {
    const create = { tenant: "default", name: "t", engine: "memory", partitions: 2 }
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), ...create })
    const topic = topicOf((yield* Metadata).image(), "default", "t") as Topic
    const writers = yield* makePartitionWriters
    const partitions = yield* TopicPartitions.TopicPartitions
    const deleted = { ...topic, topicId: topic.topicId - 1 }
    const wanted: ReadonlyArray<TopicPartitions.TopicPartition> = [
      [topic, 1],
      [deleted, 1],
      [topic, 2],
      [topic, 0]
    ]
    for (const endOffset of [1, 2]) {
      yield* writers.appendOne(topic, 1, { timestampMs: 1, key: undefined, value: Buffer.from("v"), headers: [] })
      expect(yield* partitions.endsOf?.(wanted) ?? Effect.succeed([])).toEqual([
        { startOffset: 0, endOffset },
        "the node does not have partition 1 of t",
        "the node does not have partition 2 of t",
        { startOffset: 0, endOffset: 0 }
      ])
    }
    // Asking has not created the unused partition.
    expect(yield* StoredShards.list(yield* ShardEngines.ShardEngines, topic)).toMatchObject([{ partition: 1 }])
  }).pipe(Effect.scoped, Effect.provide(services))
)

it.live("a shard finder asks about 300 partitions together, and looks singly only for a missing one", () =>
  Effect.gen(function* () {
    const create = { tenant: "default", name: "t", engine: "memory", partitions: 300 }
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), ...create })
    const topic = topicOf((yield* Metadata).image(), "default", "t") as Topic
    const writers = yield* makePartitionWriters
    yield* writers.appendOne(topic, 299, { timestampMs: 1, key: undefined, value: Buffer.from("v"), headers: [] })
    const partitions = yield* TopicPartitions.TopicPartitions
    const looked: Array<number> = []
    const elsewhere: TopicPartitions.TopicPartitionsService = {
      ...partitions,
      has: () => false,
      look: (...wanted) => {
        looked.push(wanted[1])
        return partitions.look(...wanted)
      }
    }
    const all = Array.from({ length: 301 }, (_, partition) => partition)
    const found = yield* Effect.flatMap(shardFinder(topic, all), (find) =>
      Effect.forEach(all, (partition) => Effect.orElseSucceed(find(partition), () => undefined))
    ).pipe(Effect.provideService(TopicPartitions.TopicPartitions, elsewhere))
    expect(looked).toEqual([300])
    expect(found.slice(298).map((shard) => shard?.committedOffset())).toEqual([0, 1, undefined])
    // Only a single look creates a partition that was never written.
    expect(yield* StoredShards.list(yield* ShardEngines.ShardEngines, topic)).toHaveLength(1)
    const alone = yield* partitions.look(topic, 299)
    expect(alone.sizeBytes()).toBeGreaterThan(0)
    expect(found[299]?.sizeBytes()).toBe(alone.sizeBytes())
    expect((yield* new TopicReader(topic, 299, found[299]).read(0)).records).toHaveLength(1)
  }).pipe(Effect.scoped, Effect.provide(services))
)
