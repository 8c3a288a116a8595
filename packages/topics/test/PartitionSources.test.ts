import { expect, it } from "@effect/vitest"
import { SourceTable } from "@effectmq/eventsource/deduplication/SourceTable"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { openPartition } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import { vi } from "vitest"
import { activateSources } from "../src/PartitionSources.js"

it.live("the deletion of a topic removes its source ids without a look at those of other topics", () =>
  Effect.gen(function* () {
    const [controller, metadata, engines] = [yield* Controller, yield* Metadata, yield* ShardEngines.ShardEngines]
    const listings = vi.spyOn(SourceTable.prototype, "destinations")
    yield* Effect.addFinalizer(() => Effect.sync(() => listings.mockRestore()))
    const deduplicate = yield* activateSources({ groupId: 1 } as never)
    yield* Effect.promise(() => vi.waitUntil(() => listings.mock.calls.length > 0))
    const table = listings.mock.contexts[0] as SourceTable
    for (const name of ["deleted", "kept"]) {
      yield* controller.submit({
        _tag: "CreateTopic",
        ...(yield* stamp),
        tenant: "default",
        name,
        engine: "memory",
        partitions: 2
      })
      const topic = topicOf(metadata.image(), "default", name) as Topic
      yield* deduplicate(topic, 1, yield* openPartition(engines, topic, 1))
    }
    const [, kept] = table.destinations()
    listings.mockClear()
    yield* controller.submit({ _tag: "DeleteTopic", ...(yield* stamp), tenant: "default", name: "deleted" })
    expect(listings).not.toHaveBeenCalled()
    expect(table.destinations().map(({ name }) => name)).toEqual([kept.name])
  }).pipe(Effect.provide([ShardEngines.layer({}), MetadataStore.layerMemory()]))
)
