import { mkdtempSync, readdirSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setImmediate as nextTurn } from "node:timers/promises"
import { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { expect, it, onTestFinished, vi } from "vitest"
import { Outage } from "../src/Connector.js"
import { iceberg } from "../src/connectors/iceberg/iceberg.js"
import { inFolder } from "../src/connectors/iceberg/Warehouse.js"
import { followPartition, type GroupPositions } from "../src/delivery/followPartition.js"
import { Job, type JobHost } from "../src/jobs/Job.js"
import { Tallies } from "../src/jobs/Tallies.js"
import { contentOf, MemoryCatalog } from "./MemoryCatalog.js"

const budget = new Budget()

const hourMs = 3_600_000

/** A connector for a topic of three partitions, on simulated time. */
const connector = Effect.gen(function* () {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-iceberg-"))
  yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(folder, { recursive: true, force: true })))
  const [metadata, tallies, catalog] = [yield* Metadata, new Tallies(), new MemoryCatalog()]
  yield* (yield* Controller).submit({
    _tag: "CreateTopic",
    ...(yield* stamp),
    tenant: "default",
    name: "t",
    engine: "file",
    partitions: 3
  })
  const topic = topicOf(metadata.image(), "default", "t") as Topic
  const engine = { ...(yield* MemoryEngine.make()), name: "file" }
  const shards = yield* Effect.forEach([0, 1, 2], (at) => openPartitionIn(engine, topic, at))
  const table = yield* engine.open({ tenant: "default", topic: "p", partition: 0 }, { durability: "fsync", cleanup: "compact" })
  const positions = yield* StreamPositions.open(table, systemTime)
  const group: GroupPositions = {
    positions,
    savers: new Set<() => void>(),
    lives: new WeakMap(),
    witness: Effect.succeed(positions),
    opening: inTurns(1),
    isLost: () => false
  }
  const host = { budget, metadata, tallies, publisher: { isStarted: true }, run: () => {}, environmentOf: () => ({}) }
  const job = new Job(host as unknown as JobHost, "connector", "default", "c", { run: "r", startOffsets: {} }, () => false)
  const options = { type: "parquet", folder, flushSeconds: 5 } as const
  const { sink } = yield* iceberg(job, options, { catalog: "", table: "a.t" }, 1, catalog)
  const follow = Effect.forEach([0, 1, 2], (at) => followPartition(job, sink as NonNullable<typeof sink>, topic, at, group), {
    concurrency: 3
  })
  const warehouse = inFolder(folder)
  return {
    catalog,
    shards,
    tallies,
    tally: job.tally,
    start: Effect.forkScoped(Effect.provideService(follow, ShardEngines.ShardEngines, ShardEngines.make([engine]))),
    files: () => readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".parquet")).length,
    entries: Effect.promise(async () => (await contentOf(warehouse, catalog.table)).entries.map(({ data_file }) => data_file)),
    /** Appends a record with each of the times to every partition. */
    produce: (timesMs: ReadonlyArray<number>) =>
      Effect.forEach(shards, (shard) =>
        Effect.callback<unknown>((resume) => {
          const builder = new RecordBatchBuilder()
          for (const timeMs of timesMs) builder.append(timeMs, undefined, Buffer.from("v"), [])
          shard.append(builder.finish(), (error) => resume(error === undefined ? Effect.void : Effect.die(error)))
        })
      )
  }
})

const clock = { stepMs: 0 }

/** Simulated time passes in steps of `clock.stepMs`. The disk and the encoder's thread answer in between. */
const simulated = (name: string, test: Effect.Effect<void, unknown, Controller | Metadata | Scope>) =>
  it(name, async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance", "Date"] })
    clock.stepMs = 0
    const fiber = Effect.runFork(Effect.provide(Effect.scoped(test), MetadataStore.layerMemory()))
    onTestFinished(() => {
      vi.useRealTimers()
      fiber.interruptUnsafe()
    })
    while (fiber.pollUnsafe() === undefined && vi.isFakeTimers()) await vi.advanceTimersByTimeAsync(clock.stepMs)
    await Effect.runPromise(fiber.pollUnsafe() ?? Effect.void)
  })

const advanceUntil = (holds: () => boolean, stepMs = 200) =>
  Effect.promise(async () => {
    clock.stepMs = stepMs
    while (!holds() && vi.isFakeTimers()) await nextTurn()
  })

const rowsIn = (files: ReadonlyArray<{ readonly record_count: number }>) =>
  files.reduce((sum, file) => sum + file.record_count, 0)

simulated(
  "commits the existing records of all partitions in one snapshot, with one file for each hour",
  Effect.gen(function* () {
    const { catalog, entries, produce, start, tally } = yield* connector
    for (const timesMs of [[1, hourMs, -1], [2 ** 62], [-(2 ** 62)]]) yield* produce(timesMs)
    yield* start
    yield* advanceUntil(() => tally.requests.size > 0)
    yield* advanceUntil(() => tally.received === 15, 0)
    yield* advanceUntil(() => tally.sent === 15)
    expect([catalog.table?.snapshots.length, tally.lag]).toEqual([1, 0])
    expect((yield* entries).map(({ partition, record_count }) => [partition["_timestamp_hour"], record_count])).toEqual([
      [0, 3],
      [1, 3],
      [-1, 3],
      [null, 6]
    ])
  })
)

simulated(
  "an hour without the catalog takes no more files, reads or waiting requests, and loses no record",
  Effect.gen(function* () {
    const { catalog, entries, files, produce, shards, start, tallies, tally } = yield* connector
    catalog.failing = "commits"
    yield* Effect.andThen(produce([1]), start)
    yield* advanceUntil(() => tally.problems.size === 3)
    catalog.failing = "all"
    catalog.requests = 0
    clock.stepMs = 10_000
    const reads = shards.map((shard) => vi.spyOn(shard, "read"))
    for (let minute = 0; minute < 60; minute++) {
      yield* produce(Array(100).fill(1))
      yield* Effect.sleep(60_000)
      expect(tally.requests.size).toBeLessThanOrEqual(3)
    }
    // Each partition has stored its file, and so has each of the first commits.
    expect(files()).toBeGreaterThan(3)
    expect(files()).toBeLessThanOrEqual(6)
    expect([reads.flatMap(({ mock }) => mock.calls).length, tally.sent, tally.lag]).toEqual([0, 0, 18_003])
    expect(catalog.requests).toBeGreaterThan(100)
    expect(catalog.requests).toBeLessThan(600)
    expect(tallies.stalledConnectors(performance.now())).toContain("the catalog is down")
    catalog.failing = "responses"
    yield* advanceUntil(() => tally.lag === 0)
    expect([rowsIn(yield* entries), tally.sent, tally.problems.size]).toEqual([18_003, 18_003, 0])
  })
)

simulated(
  "writes the records again after the table was dropped",
  Effect.gen(function* () {
    const { catalog, entries, produce, start, tally } = yield* connector
    yield* Effect.andThen(produce([1, 2]), start)
    yield* advanceUntil(() => tally.sent === 6)
    catalog.table = undefined
    yield* produce([3])
    yield* advanceUntil(() => tally.sent === 15)
    expect(rowsIn(yield* entries)).toBe(9)
  })
)

simulated(
  "puts records with scattered times into one file outside of the partitioning",
  Effect.gen(function* () {
    const { entries, produce, shards, start, tally } = yield* connector
    shards.splice(1)
    yield* Effect.andThen(produce(Array.from({ length: 500 }, (_, at) => Math.max(199, at) * hourMs)), start)
    yield* advanceUntil(() => tally.sent === 500)
    expect((yield* entries).map(({ partition, record_count }) => [partition, record_count])).toEqual([
      [{}, 300],
      [{ _timestamp_hour: 199 }, 200]
    ])
  })
)

simulated(
  "ends a batch at 256 files if the catalog refuses a second partition spec",
  Effect.gen(function* () {
    const { catalog, shards, produce, start, tally } = yield* connector
    shards.splice(1)
    const commit = catalog.commit.bind(catalog)
    catalog.commit = (change) =>
      JSON.stringify(change).includes("add-spec") ? Effect.fail(new Outage("refused")) : commit(change)
    yield* Effect.andThen(produce(Array.from({ length: 260 }, (_, at) => at * hourMs)), start)
    yield* advanceUntil(() => tally.sent === 260)
    expect(catalog.table?.snapshots.map(({ summary }) => summary?.["added-data-files"])).toEqual(["256", "4"])
  })
)

simulated(
  "a budget that is smaller than a record shortens the batches, and loses no record",
  Effect.gen(function* () {
    const { entries, produce, start, tally } = yield* connector
    yield* produce([1, 2])
    budget.update({ workingBytes: 16 })
    yield* Effect.addFinalizer(() => Effect.sync(() => budget.update({ workingBytes: Number.POSITIVE_INFINITY })))
    yield* start
    yield* advanceUntil(() => tally.sent === 6)
    expect((yield* entries).map(({ record_count }) => record_count)).toEqual([1, 1, 1, 1, 1, 1])
  })
)
