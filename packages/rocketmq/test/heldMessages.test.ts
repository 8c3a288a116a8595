/**
 * Held messages that were stored under a higher limit than today's.
 */
import { expect, it } from "@effect/vitest"
import { HeldRecords } from "@effectmq/messaging/delayed/HeldRecords"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { packRecord } from "@effectmq/topics/LogRecord"
import { makePartitionWriters } from "@effectmq/topics/PartitionWriters"
import { shardOf } from "@effectmq/topics/TopicReader"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"

it.live("held messages above the limit survive a start and can be committed, while new ones are refused", () =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant: "default", name: "t", engine: "memory" })
    const topic = topicOf(metadata.image(), "default", "t") ?? expect.unreachable()
    const engine = yield* (yield* ShardEngines.ShardEngines).engine("memory")
    const shard = yield* engine.open(
      { tenant: "default", topic: "held", partition: 0 },
      { durability: "fsync", cleanup: "compact" }
    )
    const ports = { metadata, writers: yield* makePartitionWriters, run: yield* FiberSet.makeRuntime<never>() }
    const start = (bytesMax: number) => HeldRecords.open("default", shard, { ...ports, rules: { heldBytesMax: () => bytesMax } })
    const record = packRecord({ timestampMs: 1, key: undefined, value: Buffer.from("x"), headers: [] })
    const call = { ...placeOf(topic, 0), record, dueMs: Date.now() + 3_600_000, user: "", producer: "billing" }
    const ids = [..."abcdefghij"]
    yield* Effect.scoped(Effect.flatMap(start(1_000_000), (held) => Effect.forEach(ids, (id) => held.hold({ ...call, id }))))

    const held = yield* start(1000)
    expect((yield* Effect.flip(held.hold({ ...call, id: "new" }))).reason).toBe("full")
    for (const id of ids) expect(yield* held.resolve({ tenant: "default", id, user: "", isCommitted: true })).toBe(true)
    expect((yield* shardOf(topic, 0))?.committedOffset()).toBe(ids.length)
  }).pipe(Effect.scoped, Effect.provide([ShardEngines.layer({}), MetadataStore.layerMemory()]))
)
