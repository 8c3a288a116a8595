import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { apply } from "@effectmq/metadata/core/image/apply"
import { decide } from "@effectmq/metadata/core/deciders/decide"
import { implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import { recordRewind } from "@effectmq/metadata/core/cluster/histories"
import { type Image, nameKey, topicOf } from "@effectmq/metadata/core/image/Image"
import { recoveredImage } from "@effectmq/metadata/core/cluster/recoveredImage"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore, type ObjectStoreService } from "@effectmq/storage/ObjectStore"
import type { PartitionHistory } from "@effectmq/storage/ports/PartitionHistory"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { ShardEngine, type ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { openPartition } from "@effectmq/storage/topics/TopicShard"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import * as PartitionGuard from "../src/partitions/PartitionGuard.js"
import { forksMax, openingsMax } from "../src/partitions/StoredHistory.js"
import type { PartitionState } from "../src/ShardGroups.js"

const restored = (image: Image): Image => apply(image, recordRewind(image), image.version)
const orders = (image: Image) => topicOf(image, "default", "orders") as Topic
const offsetsOf = (history: PartitionHistory) => history.forks().map(({ offset }) => offset)

const imageWith = Effect.fnUntraced(function* (changes: Partial<Topic> = {}) {
  yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant: "default", name: "orders", engine: "file" })
  return changed((yield* Metadata).image(), changes)
})

const ordersId = { tenant: "default", topic: "orders", partition: 0 }

const append = (shard: Shard) =>
  Effect.callback<StorageError | undefined>((resume) => {
    const builder = new RecordBatchBuilder()
    builder.append(0, undefined, Buffer.from("x"))
    shard.append(builder.finish(), (error) => resume(Effect.succeed(error)))
  })

/** The storage of one shard group. `start` activates the group, opens the partition, and then appends some records. */
const diskWith = Effect.fnUntraced(function* (bucket?: ObjectStoreService) {
  const memory = yield* MemoryEngine.make()
  const space = { isFull: false }
  const full = definiteError({ reason: "full", message: "no space" })
  /** While the disk is full, it refuses the group's own tables. */
  class TableShard extends ForwardingShard {
    override append(batch: Uint8Array, done: AppendCallback): number {
      if (!space.isFull) return super.append(batch, done)
      queueMicrotask(() => done(full, -1))
      return -1
    }
  }
  const open: ShardEngineService["open"] = (id, options) =>
    id.topic === "orders" ? memory.open(id, options) : Effect.map(memory.open(id, options), (shard) => new TableShard(shard, id))
  const engine = { ...memory, name: "file", open }
  const metadata = yield* Metadata
  const start = Effect.fnUntraced(function* (image: Image, appended = 0) {
    const carried: Array<PartitionState> = []
    const all: Array<ShardEngineService> = [engine]
    if (bucket !== undefined) {
      const layer = Layer.provide(ObjectEngine.layer({ name: "s3" }), Layer.succeed(ObjectStore, bucket))
      all.push({ ...Context.get(yield* Layer.build(layer), ShardEngine), isShared: true })
    }
    const built = yield* Layer.build(PartitionGuard.layer({ groupId: 7, carry: (_, state) => carried.push(state) })).pipe(
      Effect.provideService(Metadata, { ...metadata, image: () => image }),
      Effect.provideService(ShardEngines.ShardEngines, ShardEngines.make(all))
    )
    const engines = Context.get(built, ShardEngines.ShardEngines)
    const open = openPartition(engines, orders(image), 0)
    const [shard, twin] = yield* Effect.all([open, open], { concurrency: 2 })
    expect(twin).toBe(shard)
    for (let count = 0; count < appended; count++) yield* append(shard)
    const history = engines.historyOf?.(orders(image).topicId, 0) as PartitionHistory
    return Object.assign(history, { carried: carried[0], engines, served: shard })
  })
  return { engine, space, start }
})

const newDisk = diskWith()

const changed = (image: Image, changes: Partial<Topic>): Image => ({
  ...image,
  topicsByName: image.topicsByName.set(nameKey("default", "orders"), { ...orders(image), ...changes })
})

const metadata = MetadataStore.layerMemory()

it.live("a restart neither forks nor stores anything", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith(), yield* newDisk]
    yield* (yield* disk.start(image, 3)).expose(3)
    expect((yield* disk.start(image)).forks()).toEqual([])
    expect((yield* disk.engine.list).map(({ topic }) => topic)).toEqual(["__topics", "orders"])
  }).pipe(Effect.provide(metadata))
)

it.live("each restore and each recovery forks once, where the log ended, with an id of its own", () =>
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

it.live("a log forks when it has lost unsynced records that were exposed", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith({ durability: "os" }), yield* newDisk]
    yield* (yield* disk.start(image, 3)).expose(2)
    expect((yield* disk.start(image)).forks()).toEqual([])
    yield* disk.engine.remove({ tenant: "default", topic: "orders", partition: 0 })
    yield* disk.start(image, 5)
    expect(offsetsOf(yield* disk.start(image))).toEqual([0])
  }).pipe(Effect.provide(metadata))
)

it.live("a partition forks when it begins empty in another group, and keeps its forks when it is moved", () =>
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

/** Removes node 1 from a group whose only other registered replica is on node 2. */
const reduced = (image: Image, groupId: number, replicas: ReadonlyArray<number>): Image => {
  const [node] = image.nodesById.values()
  const before = {
    ...image,
    nodesById: image.nodesById
      .set("1", { ...node, nodeId: 1, version: "0.7.1" })
      .set("2", { ...node, nodeId: 2, version: "0.7.1" }),
    groupsById: image.groupsById.set(`${groupId}`, { ...implicitGroup(1), groupId, revision: 1, replicas })
  }
  const { events } = Result.getOrThrow(decide(before, { _tag: "UnregisterNode", commandId: "removal", atMs: 1, nodeId: 1 }))
  return events.reduce((after: Image, event) => apply(after, event, image.version + 1), before)
}

it.live("a partition forks once if its group continues from a minority of its replicas, but not if it moves there later", () =>
  Effect.gen(function* () {
    const [image, disk, other] = [yield* imageWith(), yield* newDisk, yield* newDisk]
    const unaffected = yield* disk.start(image, 3)
    const carried = yield* unaffected.carried.save(orders(image), 0)
    for (const whole of [reduced(image, 7, [1, 2]), reduced(image, 8, [1, 2, 3])])
      expect((yield* disk.start(whole)).forks()).toEqual([])
    const lossy = reduced(image, 7, [1, 2, 3])
    expect(offsetsOf(yield* disk.start(lossy, 1))).toEqual([3])
    expect(offsetsOf(yield* disk.start(lossy))).toEqual([3])
    yield* (yield* other.start(lossy, 3)).carried.load(orders(image), 0, carried)
    expect((yield* other.start(lossy)).forks()).toEqual([])
  }).pipe(Effect.provide(metadata))
)

it.live("at the limit, the oldest fork that remains covers the offsets of the dropped one", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith(), yield* newDisk]
    yield* disk.start(image, 1)
    yield* disk.start(restored(image), 1)
    const history = yield* disk.start(restored(image))
    for (let count = 0; count < forksMax; count++) yield* history.fork()
    expect(offsetsOf(history)).toEqual([1, ...Array(forksMax - 1).fill(2)])
  }).pipe(Effect.provide(metadata))
)

it.live("a partition in a shared store forks if it is empty after a restore, and keeps its forks through a takeover", () =>
  Effect.gen(function* () {
    const [image, bucket] = [yield* imageWith({ engine: "s3" }), yield* MemoryObjectStore.make]
    const [disk, other] = [yield* diskWith(bucket), yield* diskWith(bucket)]
    const { engines } = yield* disk.start(image, 3)
    yield* (yield* engines.engine("s3")).remove(ordersId)
    const forks = (yield* disk.start(restored(image), 2)).forks()
    expect(forks).toMatchObject([{ offset: 0 }])
    expect((yield* other.start(changed(restored(image), { leaderEpochs: [1] }))).forks()).toEqual(forks)
    // The backup is older than the fork, but the records in the store are not rolled back.
    const older = { ...restored(image), version: image.version - 1 }
    expect((yield* (yield* diskWith(bucket)).start(older)).forks()).toEqual([{ ...forks[0], version: older.version }])
  }).pipe(Effect.provide(metadata))
)

it.live("a takeover alone does not fork an empty partition", () =>
  Effect.gen(function* () {
    const disk = yield* diskWith(yield* MemoryObjectStore.make)
    expect((yield* disk.start(yield* imageWith({ engine: "s3", leaderEpochs: [1] }))).forks()).toEqual([])
  }).pipe(Effect.provide(metadata))
)

it.live("forks follow a partition into a shared store and out of it", () =>
  Effect.gen(function* () {
    const [image, bucket] = [restored(yield* imageWith()), yield* MemoryObjectStore.make]
    const [disk, other] = [yield* diskWith(bucket), yield* diskWith(bucket)]
    const isIn = (engine: ShardEngineService, expected: boolean) =>
      Effect.promise(() =>
        expect.poll(async () => (await Effect.runPromise(engine.list)).some(({ topic }) => topic === "orders")).toBe(expected)
      )
    const forks = (yield* disk.start(image, 2)).forks()
    yield* disk.start(changed(image, { engine: "s3", formerEngines: ["file"] }))
    yield* isIn(disk.engine, false)
    const { engines } = yield* other.start(changed(image, { formerEngines: ["s3"] }))
    yield* isIn(yield* engines.engine("s3"), false)
    expect((yield* other.start(image)).forks()).toEqual(forks)
  }).pipe(Effect.provide(metadata))
)

it.live("on a full disk, a partition opens for reading, and takes records once its fork is stored", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith(), yield* newDisk]
    yield* disk.start(image, 3)
    disk.space.isFull = true
    const history = yield* disk.start(restored(image))
    expect((yield* history.served.read(0, { bytesMax: 1000 })).nextOffset).toBe(3)
    expect(yield* append(history.served)).toMatchObject({ reason: "full" })
    expect(yield* Effect.flip(history.expose(3))).toMatchObject({ reason: "full" })
    disk.space.isFull = false
    yield* Effect.promise(() => expect.poll(() => Effect.runPromise(append(history.served)), { timeout: 20_000 }).toBeUndefined())
    expect(offsetsOf(yield* disk.start(restored(image)))).toEqual([3])
  }).pipe(Effect.provide(metadata))
)

const openedAt = (history: PartitionHistory) => history.openings().map(({ offset }) => offset)

it.live("once a reader asks for it, each opening is recorded with a new id, also through a restore", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith(), yield* newDisk]
    yield* disk.start(image, 2)
    yield* (yield* disk.start(image, 3)).recordOpenings()
    const [first, second] = [yield* disk.start(image), yield* disk.start(image, 1)]
    expect([openedAt(first), openedAt(second)]).toEqual([
      [2, 5],
      [2, 5]
    ])
    expect(second.openings().map(({ id }, at) => id === first.openings()[at].id)).toEqual([true, false])
    expect(openedAt(yield* disk.start(restored(image), 1))).toEqual([2, 5, 6])
    for (let count = 0; count < openingsMax; count++) yield* disk.start(restored(image), 1)
    expect((yield* disk.start(restored(image))).openings()).toHaveLength(openingsMax)
  }).pipe(Effect.provide(metadata))
)

it.live("a private fork is durable, and takes the wanted id only once", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith(), yield* newDisk]
    const history = yield* disk.start(image, 3)
    const forks = [yield* history.forkPrivately(2, 0, 7), yield* history.forkPrivately(1, 0, 7)]
    expect(forks.map(({ id }) => id === 7)).toEqual([true, false])
    expect((yield* disk.start(image)).forks()).toEqual(forks)
  }).pipe(Effect.provide(metadata))
)

it.live("on a full disk, a partition takes no records until its opening is stored", () =>
  Effect.gen(function* () {
    const [image, disk] = [yield* imageWith(), yield* newDisk]
    yield* (yield* disk.start(image, 1)).recordOpenings()
    disk.space.isFull = true
    const history = yield* disk.start(image)
    expect(yield* append(history.served)).toMatchObject({ reason: "full" })
    expect(yield* Effect.flip(history.expose(0))).toMatchObject({ reason: "full" })
    disk.space.isFull = false
    yield* history.expose(0)
    expect(yield* append(history.served)).toBeUndefined()
  }).pipe(Effect.provide(metadata))
)
