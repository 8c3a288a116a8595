import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { localPartitions } from "../src/LocalPartitions.js"
import { recordAt } from "../src/LogRecord.js"
import { makePartitionWriters } from "../src/PartitionWriters.js"

const withTopic = Effect.gen(function* () {
  yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant: "default", name: "t", engine: "memory" })
  const topic = topicOf((yield* Metadata).image(), "default", "t") as Topic
  const request = { tenant: "default", topic: "t", topicId: topic.topicId, partition: 0, from: 0, bytesMax: 1024, waitMs: 0 }
  return { topic, request, local: yield* localPartitions }
})

const node = Effect.provide([ShardEngines.layer({}), MetadataStore.layerMemory()])

it.live("a fetch at the end of a partition waits for the next record", () =>
  Effect.gen(function* () {
    const { local, request, topic } = yield* withTopic
    expect(yield* local.Fetch(request)).toMatchObject({ batches: [], nextOffset: 0, endOffset: 0 })
    const waiting = yield* Effect.forkChild(local.Fetch({ ...request, waitMs: 3_600_000 }), { startImmediately: true })
    const record = { timestampMs: Date.now(), key: undefined, value: Buffer.from("first"), headers: [] }
    yield* (yield* makePartitionWriters).appendOne(topic, 0, record)
    const { batches, nextOffset } = yield* Fiber.join(waiting)
    expect([String(recordAt(batches, 0)?.value), nextOffset]).toEqual(["first", 1])
    expect(yield* local.Fetch({ ...request, from: 7, waitMs: 3_600_000 })).toMatchObject({
      batches: [],
      nextOffset: 7,
      endOffset: 1
    })
  }).pipe(node)
)

it.live("a read is refused for another topic of the same name, and for a partition that does not exist", () =>
  Effect.gen(function* () {
    const { local, request, topic } = yield* withTopic
    for (const wrong of [{ topicId: topic.topicId + 1 }, { partition: topic.partitions }]) {
      expect(yield* Effect.flip(local.Fetch({ ...request, ...wrong }))).toMatchObject({ reason: "elsewhere" })
      const search = local.OffsetForTimestamp({ ...request, ...wrong, timestampMs: 0 })
      expect(yield* Effect.flip(search)).toMatchObject({ reason: "elsewhere" })
    }
  }).pipe(node)
)
