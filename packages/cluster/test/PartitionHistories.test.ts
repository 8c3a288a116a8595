import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { apply } from "@effectmq/metadata/core/apply"
import { recordRewind } from "@effectmq/metadata/core/histories"
import { type Image, nameKey, topicOf } from "@effectmq/metadata/core/Image"
import { recoveredImage } from "@effectmq/metadata/core/recoveredImage"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { AnyConnectorOptions } from "@effectmq/schemas/metadata/Connector"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore, type ObjectStoreService } from "@effectmq/storage/ObjectStore"
import type { PartitionHistory } from "@effectmq/storage/PartitionHistory"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngine, type ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { openPartition } from "@effectmq/storage/TopicShard"
import { definiteError } from "@effectmq/storage/WriteOutcome"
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
  return changed((yield* Metadata).image(), changes)
})

const ordersId = { tenant: "default", topic: "orders", partition: 0 }

const append = (shard: Shard) =>
  Effect.async<StorageError | undefined>((resume) => {
    const builder = new RecordBatchBuilder()
    builder.append(0, undefined, Buffer.from("x"))
    shard.append(builder.finish(), (error) => resume(Effect.succeed(error)))
  })

/** The storage of one shard group. `start` activates the group, opens the partition, and then appends some records. */
const diskWith = Effect.fnUntraced(function* (bucket?: ObjectStoreService) {
  const memory = yield* MemoryEngine.make()
  const space = { isFull: false }
  const open: ShardEngineService["open"] = (id, options) =>
    space.isFull && id.topic !== "orders" ? definiteError({ reason: "full", message: "no space" }) : memory.open(id, options)
  const engine = { ...memory, name: "file", open }
  const metadata = yield* Metadata
  const start = Effect.fnUntraced(function* (image: Image, appended = 0) {
    const carried: Array<PartitionState> = []
    const all: Array<ShardEngineService> = [engine]
    if (bucket !== undefined) {
      const layer = Layer.provide(ObjectEngine.layer({ name: "s3" }), Layer.succeed(ObjectStore, bucket))
      all.push({ ...Context.get(yield* Layer.build(layer), ShardEngine), isShared: true })
    }
    const built = yield* Layer.build(PartitionHistories.layer({ carry: (_, state) => carried.push(state) })).pipe(
      Effect.provideService(Metadata, { ...metadata, image: () => image }),
      Effect.provideService(ShardEngines.ShardEngines, ShardEngines.make(all))
    )
    const engines = Context.get(built, ShardEngines.ShardEngines)
    const open = openPartition(engines, orders(image), 0)
    const [shard, twin] = yield* Effect.all([open, open], { concurrency: 2 })
    expect(twin).toBe(shard)
    for (let count = 0; count < appended; count++) yield* append(shard)
    const history = engines.historyOf?.(orders(image).topicId, 0) as Required<PartitionHistory>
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

it.scopedLive("a partition in a shared store forks if it is empty after a restore, and keeps its forks through a takeover", () =>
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

it.scopedLive("a takeover alone does not fork an empty partition", () =>
  Effect.gen(function* () {
    const disk = yield* diskWith(yield* MemoryObjectStore.make)
    expect((yield* disk.start(yield* imageWith({ engine: "s3", leaderEpochs: [1] }))).forks()).toEqual([])
  }).pipe(Effect.provide(metadata))
)

it.scopedLive("forks follow a partition into a shared store and out of it", () =>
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

it.scopedLive("on a full disk, a partition opens for reading, and takes records once its fork is stored", () =>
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

const database: AnyConnectorOptions = { type: "postgres", url: "postgres://db/plant", table: "t", topic: "orders" }
const files: AnyConnectorOptions = { type: "parquet", folder: "/files", topic: "orders" }

/** The name of each connector is also its run. */
const withConnectors = (image: Image, optionsByName: Readonly<Record<string, object>>): Image =>
  Object.entries(optionsByName).reduce((before, [name, options]) => {
    const value = JSON.stringify({ options, run: name, startOffsets: {} })
    return apply(before, { _tag: "DefinitionPut", tenant: "default", kind: "connector", name, revision: 1, value }, image.version)
  }, image)

it.scopedLive("each target keeps the end of the first opening until it is checked, and a later position forks there", () =>
  Effect.gen(function* () {
    const [plain, disk] = [yield* imageWith(), yield* newDisk]
    const image = withConnectors(plain, { database, files, later: { type: "unknown" }, other: { ...database, topic: "other" } })
    const offsets = (history: Required<PartitionHistory>) =>
      ["database", "files", "other"].map((run) => history.uncheckedFrom(run))
    yield* disk.start(plain, 2)
    yield* disk.start(image, 3)
    const second = yield* disk.start(image, 1)
    expect(offsets(second)).toEqual([2, 2, undefined])
    yield* second.checkTarget("database", 2)
    yield* second.checkTarget("database", 6)
    const third = yield* disk.start(image)
    expect([offsets(third), third.forks()]).toEqual([[6, 2, undefined], []])
    yield* third.checkTarget("files", 3)
    const fourth = yield* disk.start(image)
    expect([offsets(fourth), offsetsOf(fourth)]).toEqual([[6, 6, undefined], [2]])
  }).pipe(Effect.provide(metadata))
)

it.scopedLive("an unchecked target is recognised by its run or its location, and a restore or an older node ends the doubt", () =>
  Effect.gen(function* () {
    const [plain, disk] = [yield* imageWith(), yield* newDisk]
    yield* disk.start(withConnectors(plain, { files }), 1)
    yield* disk.start(withConnectors(plain, { again: files }), 1)
    const image = withConnectors(plain, { again: { ...files, folder: "/moved" } })
    expect((yield* disk.start(image)).uncheckedFrom("again")).toBe(0)
    expect((yield* disk.start(restored(image))).uncheckedFrom("again")).toBe(2)
    const nodesById = new Map([1, 2].map((nodeId) => [nodeId, { version: "0.7.0" }])) as unknown as Image["nodesById"]
    expect((yield* disk.start({ ...restored(image), nodesById })).uncheckedFrom("again")).toBeUndefined()
  }).pipe(Effect.provide(metadata))
)

it.scopedLive("on a full disk, a partition takes no records until the offsets of its targets are stored", () =>
  Effect.gen(function* () {
    const [image, disk] = [withConnectors(yield* imageWith(), { database }), yield* newDisk]
    disk.space.isFull = true
    const history = yield* disk.start(image)
    expect(yield* append(history.served)).toMatchObject({ reason: "full" })
    yield* history.checkTarget("database", 0)
    expect(yield* Effect.flip(history.expose(0))).toMatchObject({ reason: "full" })
    disk.space.isFull = false
    yield* history.expose(0)
    expect(yield* append(history.served)).toBeUndefined()
  }).pipe(Effect.provide(metadata))
)
