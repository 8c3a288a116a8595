import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { clusterMirrors, mirroredTopics } from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { StoredOptions } from "@effectmq/storage/Shard"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { appendStored } from "@effectmq/storage/shards/appendStored"
import { openPartition } from "@effectmq/storage/topics/TopicShard"
import { append, batchOf } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as PartitionGuard from "../src/partitions/PartitionGuard.js"

const services = Layer.provideMerge(
  PartitionGuard.layer({ groupId: 1 }),
  Layer.merge(MetadataStore.layerMemory(), ShardEngines.layer({}))
)

it.live("a mirrored topic takes only the writes that are marked as copies", () =>
  Effect.gen(function* () {
    const name = "orders"
    yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant: "default", name, engine: "memory" })
    const topic = topicOf((yield* Metadata).image(), "default", name) as Topic
    const shard = yield* openPartition(yield* ShardEngines.ShardEngines, topic, 0)
    const options = { brokers: ["localhost:1"], topics: [name] }
    yield* Definitions.change("default", [
      Definitions.put(clusterMirrors, "old", { id: "m", createdAtVersion: 1, sourceClusterId: "c", options }),
      Definitions.put(mirroredTopics, name, {
        topicId: topic.topicId,
        mirror: "old",
        mirrorId: "m",
        sourceClusterId: "c",
        sourceTopicId: "t"
      })
    ])
    const records = [{ key: "k", value: "v" }]
    const store = (given?: StoredOptions) =>
      new Promise((resolve) => appendStored(shard, batchOf(records), (error, offset) => resolve(error?.reason ?? offset), given))

    yield* Effect.promise(async () => {
      await expect(append(shard, records)).rejects.toMatchObject({ reason: "unsupported" })
      expect([await store(), await store({ isCopy: true })]).toEqual(["unsupported", 0])
    })
    expect((yield* Effect.flip(shard.trim(1))).reason).toBe("unsupported")
    yield* shard.trim(1, { isCopy: true })
    expect(shard.startOffset()).toBe(1)
  }).pipe(Effect.provide(services))
)
