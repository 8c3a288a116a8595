import { Controller, stamp } from "@effectmq/metadata/Controller"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished, vi } from "vitest"
import * as IdlePartitions from "../src/partitions/IdlePartitions.js"

const hourMs = 3_600_000

it("retention acts on a partition that no client opens: from the start, and when it is changed", () =>
  Effect.gen(function* () {
    const controller = yield* Controller
    const engine = yield* (yield* ShardEngines.ShardEngines).engine("memory")
    const topic = { tenant: "default", name: "idle" }
    yield* controller.submit({ _tag: "CreateTopic", ...(yield* stamp), ...topic, engine: "memory", retentionMs: 3 * hourMs })
    const shard = yield* engine.open({ tenant: "default", topic: "idle", partition: 0 }, { durability: "os", cleanup: "delete" })
    for (const hours of [4, 2]) {
      const batch = new RecordBatchBuilder()
      batch.append(Date.now() - hours * hourMs, "k", Buffer.from("v"))
      yield* Effect.promise(() => new Promise((resolve) => shard.append(batch.finish(), resolve)))
    }
    const startsAt = (offset: number) =>
      Effect.promise(() => expect.poll(() => shard.startOffset(), { timeout: 20_000 }).toBe(offset))
    yield* Layer.build(IdlePartitions.layer(1))
    yield* startsAt(1)
    yield* controller.submit({ _tag: "ConfigureTopic", ...(yield* stamp), ...topic, retentionMs: hourMs })
    yield* startsAt(2)
  }).pipe(Effect.scoped, Effect.provide(Layer.merge(MetadataStore.layerMemory(), ShardEngines.layer({}))), Effect.runPromise))

it("partitions are opened together, so that their forks can share a sync", () =>
  Effect.gen(function* () {
    const topic = { tenant: "default", name: "idle", engine: "memory", partitions: 8 }
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), ...topic })
    const ids = Array.from({ length: 8 }, (_, partition) => ({ tenant: "default", topic: "idle", partition }))
    let openingCount = 0
    const open = () =>
      Effect.flatMap(
        Effect.sync(() => openingCount++),
        () => Effect.never
      )
    const engines = ShardEngines.make([{ ...(yield* MemoryEngine.make()), list: Effect.succeed(ids), open }])
    yield* Effect.provideService(Layer.build(IdlePartitions.layer(1)), ShardEngines.ShardEngines, engines)
    yield* Effect.promise(() => expect.poll(() => openingCount, { timeout: 20_000 }).toBe(8))
  }).pipe(Effect.scoped, Effect.provide(MetadataStore.layerMemory()), Effect.runPromise))

it("a busy process rests longer between the later partitions, and still opens all", () =>
  Effect.gen(function* () {
    const topic = { tenant: "default", name: "idle", engine: "memory" }
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), ...topic })
    const load = vi.spyOn(performance, "eventLoopUtilization").mockReturnValue({ idle: 0, active: 1, utilization: 1 })
    onTestFinished(() => load.mockRestore())
    const memory = yield* MemoryEngine.make()
    const open = vi.fn(memory.open)
    const engine = { ...memory, list: Effect.succeed(Array(1025).fill({ tenant: "default", topic: "idle", partition: 0 })), open }
    const engines = { ...ShardEngines.make([engine]), all: [engine] }
    yield* Effect.provideService(Layer.build(IdlePartitions.layer(1)), ShardEngines.ShardEngines, engines)
    yield* Effect.promise(() => expect.poll(() => open.mock.calls.length, { timeout: 20_000 }).toBe(1025))
    // Each rest ends with one comparison of two readings.
    expect(load.mock.calls.filter((readings) => readings.length === 2).length).toBeGreaterThanOrEqual(10)
  }).pipe(Effect.scoped, Effect.provide(MetadataStore.layerMemory()), Effect.runPromise))
