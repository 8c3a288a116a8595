/**
 * The producers of a partition in a shared store that goes back and forth between two shard groups of one node.
 */
import { soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import { apply } from "@effectmq/metadata/core/image/apply"
import { deltaOf } from "@effectmq/metadata/core/image/Delta"
import { changed, implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import { emptyImage, type Image, nameKey } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import type { PartitionGroup } from "../src/topics/PartitionGroup.js"
import { ProducerStore } from "../src/producers/ProducerStore.js"
import { TenantTopics } from "../src/topics/TenantTopics.js"
import { batchOf } from "./support/KafkaWorld.js"
import { version } from "@effectmq/schemas/Version"

const cluster = [1, 2]
  .flatMap(
    (nodeId): ReadonlyArray<MetadataEvent> => [
      { _tag: "NodeRegistered", nodeId, name: "n", version, addresses: [], roles: ["broker"], registeredAtMs: 0 },
      { _tag: "GroupPut", ...changed(implicitGroup(nodeId), { copies: 1 }) }
    ]
  )
  .reduce((image, event) => apply(image, event, image.version + 1), emptyImage)

const start = async () => {
  const id = { tenant: "default", topic: "t", partition: 0 }
  // The shard is so large that a rebuild without a snapshot reads only its last batch.
  const shard = Object.assign(new ManualShard(), { id, sizeBytes: () => 2 ** 40 })
  const engine = { name: "s3", isShared: true, open: () => Effect.succeed(shard) } as unknown as ShardEngineService
  const snapshots = [new ManualShard(), new ManualShard()]
  const stores = await Effect.runPromise(Effect.forEach(snapshots, (own) => ProducerStore.open(own, new ManualTime())))
  const groups = stores.map(
    (store): PartitionGroup => ({
      engines: { all: [engine], engine: () => Effect.succeed(engine) },
      ownership: soleOwnership,
      producersByTenant: new Map([["default", store]]),
      producers: () => Effect.succeed(store)
    })
  )
  let topic = { tenant: "default", name: "t", topicId: 7, engine: "s3", partitions: 1, owners: [1] } as unknown as Topic
  const imageNow = () => ({ ...cluster, topicsByName: new Map([[nameKey("default", "t"), topic]]) }) as unknown as Image
  let image = imageNow()
  const topics = new TenantTopics("default", 1, { image: () => image } as MetadataService, {
    get: (groupId) => groups[(groupId ?? 0) - 1],
    all: () => groups
  })
  const change = (changes: Partial<Topic>) => {
    const before = image
    topic = { ...topic, ...changes }
    image = imageNow()
    topics.follow(deltaOf(before, image))
    topics.closeDeparted(["t"])
  }
  const open = () => Effect.runPromise(topics.open(topic, 0))
  /** Resolves with the offset of the batch, or the reason for its refusal. */
  const append = async (producerId: number, baseSequence: number) => {
    const { producers } = await open()
    return new Promise((resolve) => {
      const batch = batchOf(["v"], { producerId, producerEpoch: 0, baseSequence })
      producers.append(batch, (error, offset) => resolve(error?.reason ?? offset))
      shard.commit()
    })
  }
  return { append, change, open, former: stores[0], formerSnapshots: snapshots[0] }
}

it.each([false, true])("a group that gets a partition back knows all its batches (sealed before: %s)", async (isSealed) => {
  const { append, change, former, formerSnapshots, open } = await start()
  await append(1, 0)
  await append(2, 0)
  if (isSealed) {
    const { producers } = await open()
    change({ copies: [{ partition: 0, groupId: 2, from: 1, sealedAt: 1 }] })
    expect(await Effect.runPromise(former.table(7, producers.shard))).toBe(producers)
  }
  change({ owners: [2], copies: [] })
  await append(2, 1)
  const snapshotsEnd = formerSnapshots.endOffset()
  former.flush()
  expect(formerSnapshots.endOffset()).toBe(snapshotsEnd)
  change({ owners: [1] })
  expect([await append(1, 0), await append(2, 1), await append(2, 2)]).toEqual([0, 2, 3])
})

it("a group keeps no table of a partition that it lost while it was opening it", async () => {
  const { append, change, former } = await start()
  const table = former.table.bind(former)
  former.table = (...given) =>
    Effect.suspend(() =>
      Effect.andThen(
        Effect.sync(() => change({ owners: [2] })),
        table(...given)
      )
    )
  await expect(append(1, 0)).rejects.toThrow("has moved")
  former.table = table
  await append(1, 0)
  change({ owners: [1] })
  expect(await append(1, 0)).toBe(0)
})
