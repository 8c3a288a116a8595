/**
 * Readers and writers of a topic that changes while they use it.
 */
import * as Latch from "effect/Latch"
import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Shard } from "@effectmq/storage/Shard"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { openPartition } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import { makePartitionWriters, PartitionWriters } from "../src/PartitionWriters.js"
import { TopicReader } from "../src/TopicReader.js"

const name = { tenant: "default", name: "t" }
const current = Effect.map(Metadata, (metadata) => topicOf(metadata.image(), "default", "t") as Topic)
const record = { timestampMs: 1, key: undefined, value: Buffer.from("old"), headers: [] }

const create = Effect.gen(function* () {
  yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), ...name, engine: "memory", retentionMs: 1000 })
  return yield* current
})

const keepForEver = Effect.gen(function* () {
  yield* (yield* Controller).submit({ _tag: "ConfigureTopic", ...(yield* stamp), ...name, retentionMs: null })
  return yield* current
})

const node = Effect.provide([ShardEngines.layer({}), MetadataStore.layerMemory()])

it.live("a reader does not bring back the retention that the topic had when the reader began", () =>
  Effect.gen(function* () {
    const reader = new TopicReader(yield* create, 0)
    const topic = yield* keepForEver
    yield* (yield* makePartitionWriters).appendOne(topic, 0, record)
    const engines = yield* ShardEngines.ShardEngines
    const shard = yield* openPartition(engines, topic, 0)
    expect((yield* reader.read(0)).records.length).toBe(1)
    for (const { clean } of engines.all) yield* clean
    expect(shard.startOffset()).toBe(0)
  }).pipe(node)
)

it.live("a writer does not bring back the retention of an earlier version of the topic", () =>
  Effect.gen(function* () {
    const before = yield* create
    const engines = yield* ShardEngines.ShardEngines
    const shard = yield* openPartition(engines, yield* keepForEver, 0)
    yield* (yield* makePartitionWriters).appendOne(before, 0, record)
    for (const { clean } of engines.all) yield* clean
    expect([shard.startOffset(), shard.endOffset()]).toEqual([0, 1])
  }).pipe(node)
)

it.live("an append does not overtake one that was made before the topic changed", () =>
  Effect.gen(function* () {
    const [before, after] = [yield* create, yield* keepForEver]
    const shard: Shard = yield* openPartition(yield* ShardEngines.ShardEngines, after, 0)
    const isReachable = yield* Latch.make()
    const writers = new PartitionWriters(
      (topic) => Effect.as(topic === before ? isReachable.await : Effect.void, shard),
      (effect) => void Effect.runFork(effect)
    )
    const offsets = [before, after].map(
      (topic) => new Promise<number>((resolve) => writers.append(topic, 0, [record], (_, offset) => resolve(offset)))
    )
    yield* isReachable.open
    expect(yield* Effect.promise(() => Promise.all(offsets))).toEqual([0, 1])
  }).pipe(node)
)

it.live("an append with an earlier version of the topic does not overtake one with the current version", () =>
  Effect.gen(function* () {
    const [before, after] = [yield* create, yield* keepForEver]
    const writers = yield* makePartitionWriters
    yield* writers.appendOne(before, 0, record)
    const offsets = [before, after, before, after].map(
      (topic) => new Promise<number>((resolve) => writers.append(topic, 0, [record], (_, offset) => resolve(offset)))
    )
    expect(yield* Effect.promise(() => Promise.all(offsets))).toEqual([1, 2, 3, 4])
  }).pipe(node)
)
