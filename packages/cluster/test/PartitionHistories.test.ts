import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { apply } from "@effectmq/metadata/core/apply"
import { recordRewind } from "@effectmq/metadata/core/histories"
import { type Image, nameKey, topicOf } from "@effectmq/metadata/core/Image"
import { recoveredImage } from "@effectmq/metadata/core/recoveredImage"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { PartitionHistory } from "@effectmq/storage/PartitionHistory"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { openPartition } from "@effectmq/storage/TopicShard"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as PartitionHistories from "../src/internal/PartitionHistories.js"
import { forksMax } from "../src/internal/StoredHistory.js"
import type { PartitionState } from "../src/ShardGroups.js"

const restored = (image: Image): Image => apply(image, recordRewind(image), image.version)
const orders = (image: Image) => topicOf(image, "default", "orders") as Topic
const offsetsOf = (history: PartitionHistory) => history.forks().map(({ offset }) => offset)

const imageWith = Effect.fnUntraced(function* (changes: Partial<Topic> = {}) {
  yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant: "default", name: "orders", engine: "file" })
  const image = (yield* Metadata).image()
  return { ...image, topicsByName: image.topicsByName.set(nameKey("default", "orders"), { ...orders(image), ...changes }) }
})

/** The storage of one shard group. `start` activates the group, opens the partition, and then appends some records. */
const newDisk = Effect.gen(function* () {
  const engine = { ...(yield* MemoryEngine.make()), name: "file" }
  const metadata = yield* Metadata
  const start = Effect.fnUntraced(function* (image: Image, appended = 0) {
    const carried: Array<PartitionState> = []
    const built = yield* Layer.build(PartitionHistories.layer({ carry: (_, state) => carried.push(state) })).pipe(
      Effect.provideService(Metadata, { ...metadata, image: () => image }),
      Effect.provideService(ShardEngines.ShardEngines, ShardEngines.make([engine]))
    )
    const engines = Context.get(built, ShardEngines.ShardEngines)
    const open = openPartition(engines, orders(image), 0)
    const [shard] = yield* Effect.all([open, open], { concurrency: 2 })
    for (let count = 0; count < appended; count++) {
      const builder = new RecordBatchBuilder()
      builder.append(0, undefined, Buffer.from("x"))
      yield* Effect.async<void>((resume) => void shard.append(builder.finish(), () => resume(Effect.void)))
    }
    return Object.assign(engines.historyOf?.(orders(image).topicId, 0) as PartitionHistory, { carried: carried[0] })
  })
  return { engine, start }
})

const metadata = MetadataStore.layerMemory()

it.scopedLive("a restart neither forks nor stores anything", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith(), yield* newDisk]
    yield* (yield* disk.start(image, 3)).expose(3)
    expect((yield* disk.start(image)).forks()).toEqual([])
    expect((yield* disk.engine.list).map(({ topic }) => topic)).toEqual(["orders"])
  }).pipe(Effect.provide(metadata))
)

it.scopedLive("each restore and each recovery forks once, where the log ended, with an id of its own", () =>
  Effect.gen(function* () {
    const image = yield* imageWith()
    const [disk, twin] = [yield* newDisk, yield* newDisk]
    for (const one of [disk, twin]) yield* one.start(image, 3)
    const forks = (yield* disk.start(restored(image), 2)).forks()
    expect(forks).toMatchObject([{ offset: 3 }])
    expect((yield* disk.start(restored(image))).forks()).toEqual(forks)
    expect((yield* twin.start(restored(image))).forks()[0].id).not.toBe(forks[0].id)
    const recovered = recoveredImage(restored(image), { mark: "0000abcd", survives: () => true })
    expect(offsetsOf(yield* disk.start(recovered))).toEqual([3, 5])
  }).pipe(Effect.provide(metadata))
)

it.scopedLive("a log forks when it has lost unsynced records that were exposed", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith({ durability: "os" }), yield* newDisk]
    yield* (yield* disk.start(image, 3)).expose(2)
    expect((yield* disk.start(image)).forks()).toEqual([])
    yield* disk.engine.remove({ tenant: "default", topic: "orders", partition: 0 })
    yield* disk.start(image, 5)
    expect(offsetsOf(yield* disk.start(image))).toEqual([0])
  }).pipe(Effect.provide(metadata))
)

it.scopedLive("a partition forks when it begins empty in another group, and keeps its forks when it is moved", () =>
  Effect.gen(function* () {
    const image = yield* imageWith({ leaderEpochs: [4] })
    const [disk, other] = [yield* newDisk, yield* newDisk]
    const source = yield* disk.start(image, 2)
    expect(offsetsOf(source)).toEqual([0])
    const copy = yield* other.start(image, 2)
    yield* copy.carried.load(orders(image), 0, yield* source.carried.save(orders(image), 0))
    expect((yield* other.start(image)).forks()).toEqual(source.forks())
    // Release 0.7.0 has stored no forks, and its records keep their ids.
    yield* copy.carried.load(orders(image), 0, undefined)
    expect((yield* other.start(image)).forks()).toEqual([])
  }).pipe(Effect.provide(metadata))
)

it.scopedLive("at the limit, the oldest fork that remains covers the offsets of the dropped one", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith(), yield* newDisk]
    yield* disk.start(image, 1)
    yield* disk.start(restored(image), 1)
    const history = yield* disk.start(restored(image))
    for (let count = 0; count < forksMax; count++) yield* history.fork()
    expect(offsetsOf(history)).toEqual([1, ...Array(forksMax - 1).fill(2)])
  }).pipe(Effect.provide(metadata))
)
