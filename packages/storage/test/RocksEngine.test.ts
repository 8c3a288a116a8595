import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync
} from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { captureAlone, IsDeletedShard } from "@effectmq/storage/ports/EngineBackup"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { afterAll, afterEach, expect, it, onTestFinished, vi } from "vitest"
import { encodeShard, shardKey, shardKeys, syncKeys } from "../src/engines/rocks/RocksKeys.js"
import type { Reserve } from "../src/disk/DiskReserve.js"
import { RocksErasure } from "../src/engines/rocks/RocksErasure.js"
import { loadShards } from "../src/engines/rocks/RocksLoad.js"
import { RocksLog } from "../src/engines/rocks/RocksLog.js"
import { scan } from "../src/engines/rocks/RocksReads.js"
import type { RocksShard } from "../src/engines/rocks/RocksShard.js"
import { RocksStore } from "../src/engines/rocks/RocksStore.js"
import { markerOf } from "../src/shards/MoveMarker.js"
import { suite } from "@effectmq/testing/EngineSuite"
import { append, plainOptions, readAll, type Running, run, start } from "./Support.js"

const folders: Array<string> = []
const temporary = () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-rocks-"))
  folders.push(folder)
  return folder
}
afterAll(() => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true })
})

const small = { batchBytesMax: 4096, runBytes: 1024, tailBytesMax: 2000, groupBytesMax: 2048, tombstoneRetentionMs: 0 }

suite("rocksdb engine", () => ({ layer: RocksEngine.layer({ directory: temporary(), ...small }), survives: true, runs: 8 }))

let running: Running | undefined
afterEach(async () => running?.close())

it("has after a start what it had: where shards begin, how large they are, and nothing of those that were removed", async () => {
  const layer = RocksEngine.layer({ directory: temporary(), ...small })
  running = await start(layer)
  const kept = await running.open("kept")
  const emptied = await running.open("emptied", { ...plainOptions, durability: "interval" })
  const removed = await running.open("removed")
  for (let index = 0; index < 40; index++) {
    for (const shard of [kept, emptied, removed]) await append(shard, [{ key: "k", value: `${index}`.padEnd(200) }])
  }
  await Effect.runPromise(running.engine.remove(removed.id))
  await Effect.runPromise(Effect.andThen(kept.trim(25), emptied.trim(40)))
  const before = [kept.startOffset(), kept.sizeBytes(), emptied.startOffset(), emptied.sizeBytes()]
  await running.close()
  running = await start(layer)
  const [again, empty, anew] = [await running.open("kept"), await running.open("emptied"), await running.open("removed")]
  expect([again.startOffset(), again.sizeBytes(), empty.startOffset(), empty.sizeBytes()]).toEqual(before)
  expect((await readAll(again)).map(({ offset }) => offset)).toEqual(Array.from({ length: 15 }, (_, index) => 25 + index))
  expect(await append(empty, [{ key: "k", value: "v" }])).toBe(40)
  expect([anew.endOffset(), anew.sizeBytes()]).toEqual([0, 0])
})

it("frees its latest batches under memory pressure, and then reads them from the database", async () => {
  running = await start(RocksEngine.layer({ directory: temporary() }))
  const shard = await running.open("kept")
  for (let index = 0; index < 3; index++) await append(shard, [{ key: "k", value: "v".repeat(100_000) }])
  expect(emptyCaches()).toBeGreaterThan(300_000)
  await append(shard, [{ key: "k", value: "v" }])
  expect((shard as RocksShard).tail.count).toBe(1)
  expect((await readAll(shard)).map(({ offset }) => offset)).toEqual([0, 1, 2, 3])
})

it("makes a backup of one moment while it is written to, which is loaded once", async () => {
  running = await start(RocksEngine.layer({ directory: temporary() }))
  const { backup = Effect.succeed(Stream.empty) } = running.engine
  const shard = await running.open("kept")
  const values = Array.from({ length: 20 }, (_, index) => `${index}`.padEnd(500_000))
  for (const value of values) await append(shard, [{ key: "k", value }])
  const directory = temporary()
  await Effect.gen(function* () {
    const files = yield* backup
    yield* shard.trim(20)
    yield* Effect.promise(() => append(shard, [{ key: "k", value: "later" }]))
    for (const { path, read, sizeBytes } of yield* Stream.runCollect(files)) {
      mkdirSync(dirname(join(directory, path)), { recursive: true })
      writeFileSync(join(directory, path), yield* read(0, sizeBytes))
    }
  }).pipe(Effect.scoped, Effect.runPromise)
  for (const added of ["first start", "second start"]) {
    await running.close()
    running = await start(RocksEngine.layerOnDemand({ directory }))
    expect(await Effect.runPromise(running.engine.list)).toEqual([shard.id])
    const restored = await running.open("kept")
    expect((await readAll(restored)).map(({ value }) => value)).toEqual(values)
    await append(restored, [{ key: "k", value: added }])
    values.push(added)
  }
})

const filesWith = (directory: string, text: string) =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && readFileSync(join(entry.parentPath, entry.name)).includes(text))
    .map(({ name }) => name)

it("copies a shard that awaits its removal without its records", async () => {
  running = await start(RocksEngine.layer({ directory: temporary() }))
  for (const name of ["deleted", "kept"]) await append(await running.open(name), [{ key: "k", value: `secret of ${name}` }])
  const [{ prepareBackup = Effect.die("no backups") }, directory] = [running.engine, temporary()]
  await Effect.gen(function* () {
    const prepared = yield* Effect.provideService(prepareBackup, IsDeletedShard, ({ topic }) => topic === "deleted")
    for (const { path, read, sizeBytes } of yield* Stream.runCollect(yield* captureAlone(prepared))) {
      mkdirSync(dirname(join(directory, path)), { recursive: true })
      writeFileSync(join(directory, path), yield* read(0, sizeBytes))
    }
  }).pipe(Effect.scoped, Effect.runPromise)
  expect(filesWith(directory, "secret of deleted")).toEqual([])
  await running.close()
  running = await start(RocksEngine.layer({ directory }))
  const [deleted, kept] = [await running.open("deleted"), await running.open("kept")]
  expect([deleted.startOffset(), deleted.endOffset()]).toEqual([1, 1])
  expect(await readAll(kept)).toMatchObject([{ value: "secret of kept" }])
})

/** Stores a record of the tenant `acme`, and then removes its only shard. */
const addAndRemoveTenant = async ({ engine }: Running) => {
  const shard = await run(engine.open({ tenant: "acme~2", topic: "orders", partition: 0 }, plainOptions))
  await append(shard, [{ key: "k", value: "secret of acme" }])
  await run(engine.remove(shard.id))
}

const isErased = (directory: string) => !existsSync(join(directory, "rebuild"))
const erased = (directory: string) => vi.waitUntil(() => isErased(directory), { timeout: 20_000 })

it("erases a removed tenant from its files while another one writes, trims and reads", async () => {
  const directory = temporary()
  const layer = RocksEngine.layer({ directory, witnessPath: join(temporary(), "witness"), cleanIntervalMs: 5, tailBytesMax: 0 })
  running = await start(layer)
  const [kept, trimmed] = [await running.open("kept"), await running.open("trimmed")]
  const values = Array.from({ length: 30 }, (_, index) => `${index}`.padEnd(100_000))
  for (const value of values) await append(kept, [{ key: "k", value }])
  await run(running.engine.remove((await running.open("one-of-several")).id))
  expect(isErased(directory)).toBe(true)
  await addAndRemoveTenant(running)
  expect(filesWith(directory, "secret of acme")).not.toEqual([])
  const reading = (async () => {
    while (!isErased(directory)) expect((await run(kept.read(3, { bytesMax: 1 }))).nextOffset).toBe(4)
  })()
  while (!isErased(directory)) {
    values.push(`later ${values.length}`)
    await append(kept, [{ key: "k", value: values.at(-1) }])
    await run(trimmed.trim(await append(trimmed, [{ key: "k", value: "last" }])))
  }
  await reading
  expect(filesWith(directory, "secret of acme")).toEqual([])
  await running.close()
  running = await start(layer)
  expect((await readAll(await running.open("kept"))).map(({ value }) => value)).toEqual(values)
  expect(await readAll(await running.open("trimmed"))).toMatchObject([{ offset: values.length - 31 }])
})

it("erases a removed tenant after a restart, and lets a backup finish first", async () => {
  const directory = temporary()
  running = await start(RocksEngine.layer({ directory }))
  await append(await running.open("kept"), [{ key: "k", value: "kept" }])
  await addAndRemoveTenant(running)
  await running.close()
  running = await start(RocksEngine.layer({ directory, cleanIntervalMs: 50 }))
  const [{ backup = Effect.die("no backups") }, kept] = [running.engine, await running.open("kept")]
  await Effect.gen(function* () {
    const files = yield* backup
    yield* Effect.promise(() => vi.waitUntil(() => existsSync(join(directory, "copy", "CURRENT")), { timeout: 20_000 }))
    for (let index = 0; index < 20; index++) yield* Effect.promise(() => append(kept, [{ key: "k", value: "later" }]))
    expect(isErased(directory)).toBe(false)
    expect(yield* Stream.runCollect(files)).toHaveLength(1)
  }).pipe(Effect.scoped, Effect.runPromise)
  await erased(directory)
  expect(filesWith(directory, "secret of acme")).toEqual([])
  expect(await readAll(kept)).toHaveLength(21)
})

it("asks for the erasure of a removed tenant of which an interrupted move has left a marker", async () => {
  const directory = temporary()
  running = await start(RocksEngine.layer({ directory }))
  await run(running.engine.open(markerOf({ tenant: "acme~2", topic: "orders", partition: 0 }), plainOptions))
  await addAndRemoveTenant(running)
  expect(isErased(directory)).toBe(false)
})

const ofAcme = (topic: string) => ({ tenant: "acme~2", topic, partition: 0 })

it("erases a deleted tenant whose successor has stored records before its last shard was removed", async () => {
  const directory = temporary()
  running = await start(RocksEngine.layerOnDemand({ directory, cleanIntervalMs: 5 }))
  const { engine } = running
  const open = (topic: string) => run(engine.open(ofAcme(topic), plainOptions))
  await append(await open("former"), [{ key: "k", value: "secret of acme" }])
  await run(engine.erasePredecessor?.("acme") ?? Effect.die("no erasure"))
  await append(await open("new"), [{ key: "k", value: "kept" }])
  await run(engine.remove(ofAcme("former")))
  await erased(directory)
  expect(filesWith(directory, "secret of acme")).toEqual([])
  expect(await readAll(await open("new"))).toMatchObject([{ value: "kept" }])
})

/** An open database that has only its count of synced writes. */
const openLog = async (reserve?: Pick<Reserve, "freeBytes" | "roomBytes">) => {
  const directory = temporary()
  const store = await RocksStore.open({ directory, cacheBytes: 1024 * 1024 })
  const log = new RocksLog(store, { ...small, gatheredBytesMax: 4096, syncIntervalMs: 100 }, () => 0, reserve as Reserve)
  onTestFinished(() => log.close())
  await log.settled()
  return { directory, erasure: new RocksErasure(log, directory), log, store }
}

it.each([true, false])(
  "asks for a copy if a predecessor's shard is gone already (%s), and not for own shards",
  async (hasRemoved) => {
    const { directory, erasure, log } = await openLog()
    for (const topic of ["first", "second"]) log.open(ofAcme(topic), plainOptions)
    if (hasRemoved) await erasure.remove(ofAcme("first"))
    expect(isErased(directory)).toBe(true)
    await erasure.erasePredecessor("acme")
    expect(isErased(directory)).toBe(!hasRemoved)
    const request = vi.spyOn(erasure, "request")
    await erasure.remove(log.open(ofAcme("own"), plainOptions).id)
    expect(request).not.toHaveBeenCalled()
  }
)

it("exchanges the database for its copy while there are more readers than threads", async () => {
  const { erasure, store } = await openLog()
  let isReading = true
  const readers = Array.from({ length: 64 }, async () => {
    while (isReading) await scan(store, syncKeys, () => true)
  })
  onTestFinished(() => void (isReading = false))
  await erasure.erase()
  isReading = false
  expect(await Promise.all(readers)).toHaveLength(64)
})

it("gives up a copy that waits for a backup when the disk fills up, also without a reserve", async () => {
  const reserve = { freeBytes: 1e9, roomBytes: Number.POSITIVE_INFINITY }
  const { directory, erasure, log, store } = await openLog(reserve)
  const backup = store.iterator(syncKeys)
  const erasing = erasure.erase()
  await vi.waitUntil(() => existsSync(join(directory, "copy", "CURRENT")), { timeout: 20_000 })
  reserve.freeBytes = 0
  await expect(erasing).rejects.toThrow("no room")
  await backup.close()
  expect(existsSync(join(directory, "copy"))).toBe(false)
  await log.settled()
})

it("keeps serving if the folder for the former files cannot be created", async () => {
  const { directory, erasure, log, store } = await openLog()
  const backup = store.iterator(syncKeys)
  const erasing = erasure.erase()
  await vi.waitUntil(() => existsSync(join(directory, "copy", "CURRENT")), { timeout: 20_000 })
  writeFileSync(join(directory, "replaced"), "")
  await backup.close()
  await expect(erasing).rejects.toThrow("EEXIST")
  await log.settled()
  await erasure.erase()
})

it("makes no second copy for a request that a running copy serves", async () => {
  const { erasure, store } = await openLog()
  const rebuild = vi.spyOn(store, "rebuild")
  await erasure.request()
  await Promise.all([erasure.erase(), erasure.eraseIfDue()])
  expect(rebuild).toHaveBeenCalledOnce()
})

it("opens a whole database after a crash at any step of the exchange for its copy", async () => {
  const [former, copy] = [temporary(), temporary()]
  for (const directory of [former, copy]) {
    running = await start(RocksEngine.layer({ directory }))
    await append(await running.open("a"), [{ key: "k", value: directory }])
    await running.close()
  }
  const others = (directory: string) => readdirSync(directory).filter((name) => name !== "CURRENT")
  const renames = [
    ...["CURRENT", ...others(former)].map((name) => [name, `replaced/${name}`]),
    ["copy", "incoming"],
    ...[...others(copy), "CURRENT"].map((name) => [`incoming/${name}`, name])
  ]
  for (let count = 0; count <= renames.length; count++) {
    const directory = temporary()
    cpSync(former, directory, { recursive: true })
    cpSync(copy, join(directory, "copy"), { recursive: true })
    mkdirSync(join(directory, "replaced"))
    for (const [from, to] of renames.slice(0, count)) renameSync(join(directory, from), join(directory, to))
    running = await start(RocksEngine.layerOnDemand({ directory }))
    expect(await readAll(await running.open("a"))).toMatchObject([{ value: count === 0 ? former : copy }])
    await running.close()
    expect(filesWith(directory, count === 0 ? copy : former)).toEqual([])
  }
})

it("has a scrub that finds a damaged block", async () => {
  const directory = temporary()
  const layer = RocksEngine.layer({ directory })
  running = await start(layer)
  const shard = await running.open("a")
  for (let index = 0; index < 100; index++) await append(shard, [{ key: "k", value: `record ${index} `.padEnd(10_000) }])
  // A start writes the log to a table file.
  await running.close()
  running = await start(layer)
  const pass = Stream.runSum(running.engine.scrub ?? Stream.empty)
  expect(await run(pass)).toBeGreaterThan(1_000_000)
  const path = join(directory, readdirSync(directory).find((name) => name.endsWith(".sst")) ?? "")
  const bytes = readFileSync(path)
  const at = bytes.indexOf("record 50 ")
  writeFileSync(path, bytes.fill("X", at, at + 1), { flag: "r+" })
  expect(await run(Effect.flip(pass))).toMatchObject({ reason: "corrupt", message: expect.stringContaining(directory) })
  expect(await run(Effect.flip((await running.open("a")).read(50, { bytesMax: 1024 })))).toMatchObject({ reason: "corrupt" })
})

it("does not keep a run for each compaction that there ever was", async () => {
  const layer = RocksEngine.layer({ directory: temporary(), ...small })
  running = await start(layer)
  const shard = await running.open("a", { durability: "os", cleanup: "compact" })
  await append(shard, [{ key: "stays", value: "v" }])
  for (const value of [..."0123456789", undefined]) {
    await append(shard, [{ key: "k".repeat(100), value }])
    await run(running.engine.clean)
  }
  await running.close()
  running = await start(layer)
  const again = (await running.open("a")) as RocksShard
  expect(again.runs).toHaveLength(2)
  expect([again.endOffset(), again.sizeBytes()]).toEqual([12, shard.sizeBytes()])
  expect(await readAll(again)).toMatchObject([{ key: "stays" }])
})

it("refuses a trim once it writes no more", async () => {
  running = await start(RocksEngine.layer({ directory: temporary() }))
  const shard = await running.open("a")
  await append(shard, [{ key: "k", value: "v" }])
  await running.close()
  await expect(run(shard.trim(1))).rejects.toMatchObject({ reason: "closed" })
})

it("loads more shards than a call can have arguments", async () => {
  const rows = Array.from({ length: 130_000 }, (_, index) => [
    shardKey(index + 1),
    encodeShard({ startOffset: 0, cleanEnd: 0, name: `default/t${index}/0` })
  ])
  const iterator = ({ gte }: typeof shardKeys) => ({
    nextv: () => (gte === shardKeys.gte ? rows.splice(0) : []),
    close: () => {}
  })
  const options = { ...small, gatheredBytesMax: 4096, syncIntervalMs: 100 }
  const log = new RocksLog({ iterator } as unknown as RocksStore, options, () => 0)
  await loadShards(log)
  expect(log.nextShardNumber).toBe(130_001)
})

it("refuses to start on a truncated log, or without its directory, if it has a witness", async () => {
  const folder = temporary()
  const [directory, copy] = [join(folder, "rocksdb"), join(folder, "copy")]
  const layerOf = (path: string) => RocksEngine.layerOnDemand({ directory: path, witnessPath: join(folder, "witness"), ...small })
  running = await start(layerOf(directory))
  const shard = await running.open("a")
  for (const value of ["first", "second", "third"]) await append(shard, [{ key: "k", value }])
  cpSync(directory, copy, { recursive: true })
  await running.close()
  const log = join(copy, readdirSync(copy).findLast((name) => name.endsWith(".log")) as string)
  truncateSync(log, readFileSync(log).indexOf("third"))
  // A refused start must leave the evidence for the next one.
  for (const path of [copy, copy, copy, join(folder, "deleted"), join(folder, "deleted")])
    await expect(start(layerOf(path))).rejects.toMatchObject({ reason: "corrupt", message: expect.stringContaining(path) })
  running = await start(layerOf(directory))
  expect((await readAll(await running.open("a"))).length).toBe(3)
})
