/**
 * A start with many segments leaves their files to an audit that runs while the log is in use.
 */
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { expect, it, onTestFinished, vi } from "vitest"
import { DiskError } from "../src/disk/Disk.js"
import type { FileLogOptions } from "../src/engines/file/FileLogOptions.js"
import { flushLog, rewriteLog } from "../src/engines/file/rewriteLog.js"
import { ShardEngine } from "../src/ShardEngine.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { append, fileLayer, plainOptions, readAll, seeded, startBare, until } from "./Support.js"

const deferred = { segmentsCheckedAtStartMax: 0, largeBatchBytes: 1024 }
const pathOf = (name: string) => `/data/segments/${name}`
const first = pathOf("1-0-0.log")
const large = "large".padEnd(1500, ".")
const stale = Buffer.alloc(3000, "stale")

/** Each topic has `count` segments of one large record, and the write-ahead log is empty. */
const diskWith = async (topics: ReadonlyArray<string>, count = 1) => {
  const disk = new SimulatedDisk(seeded(1))
  const { close, fileLog, open } = await startBare(disk, deferred)
  for (const topic of topics) {
    const shard = await open(topic, { ...plainOptions, segmentBytes: 1 })
    for (let left = count; left > 0; left--) {
      await append(shard, [{ key: "k", value: large }])
      await flushLog(fileLog)
    }
  }
  await close()
  return disk
}

const restart = async (disk: SimulatedDisk, options: Partial<FileLogOptions> = {}) => {
  const running = await startBare(disk, { ...deferred, ...options })
  onTestFinished(running.close)
  const put = async (topic: string, value: string) => append(await running.open(topic), [{ key: "k", value }])
  const values = async (topic: string) => (await readAll(await running.open(topic))).map(({ value }) => value)
  return { ...running, audit: running.fileLog.audit, put, values }
}

it("a start neither lists nor opens the segments of partitions and queues", async () => {
  const disk = await diskWith(["a", "__b", "__amqp.c"], 3)
  const spies = [vi.spyOn(disk, "open"), vi.spyOn(disk, "list")]
  const { values } = await restart(disk)
  expect(spies.flatMap(({ mock }) => mock.calls.map(([path]) => path)).filter((path) => path.includes("segments"))).toEqual([])
  expect(await values("a")).toEqual([large, large, large])
})

it.each([
  ["a", 1],
  ["__topics", 0],
  ["__effectmq-journal", 0]
])("a missing segment of %s stops a start that checks up to %d", async (topic, segmentsCheckedAtStartMax) => {
  const disk = await diskWith([topic])
  disk.replace(first, undefined)
  await expect(restart(disk, { segmentsCheckedAtStartMax })).rejects.toThrow(`${first} is missing`)
})

it.each(["os", "fsync"] as const)(
  "a missing segment that the log refers to stops the start, and cuts nothing: %s",
  async (durability) => {
    const killed = await diskWith(["a"])
    const before = await restart(killed)
    for (const topic of ["a", "b"])
      await append(await before.open(topic, { ...plainOptions, durability }), [{ key: "k", value: large }])
    killed.crash()
    const disk = killed.restarted("kept")
    const whole = disk.content(first)
    disk.replace(first, undefined)
    await expect(restart(disk)).rejects.toThrow(`${first} is missing`)
    disk.replace(first, whole)
    const { values } = await restart(disk)
    expect([await values("a"), await values("b")]).toEqual([[large, large], [large]])
  }
)

it("the engine finds a missing segment and removes a leftover file by itself", async () => {
  const disk = await diskWith(["a"])
  disk.replace(first, undefined)
  disk.replace(pathOf("9-0-0.log"), stale)
  await Effect.gen(function* () {
    const engine = yield* ShardEngine
    expect(engine.damage?.()).toEqual([])
    yield* TestClock.adjust(10_000)
    yield* Effect.promise(() => until(() => !disk.paths().includes(pathOf("9-0-0.log"))))
    expect(engine.damage?.()).toMatchObject([{ id: { topic: "a" }, message: expect.stringContaining("is missing") }])
  }).pipe(Effect.provide(fileLayer(disk, deferred)), Effect.provide(TestClock.layer()), Effect.runPromise)
})

it.each([
  { kind: "small", value: "small", keptBytes: undefined },
  { kind: "small", value: "small", keptBytes: 100 },
  { kind: "large", value: large, keptBytes: undefined },
  { kind: "large", value: large, keptBytes: 100 }
])("a file that had $keptBytes bytes left can be put back after a $kind append", async ({ keptBytes, value }) => {
  const disk = await diskWith(["a"])
  const whole = disk.content(first)
  disk.replace(first, keptBytes === undefined ? undefined : whole.subarray(0, keptBytes))
  const damaged = await restart(disk)
  await damaged.put("a", value)
  await flushLog(damaged.fileLog)
  expect(damaged.fileLog.tables.damaged.size).toBe(1)
  expect(disk.paths().includes(first) ? disk.sizeOf(first) : undefined).toBe(keptBytes)
  await expect(damaged.values("a")).rejects.toMatchObject({ reason: "corrupt" })
  await damaged.close()
  disk.replace(first, whole)
  expect(await (await restart(disk, { segmentsCheckedAtStartMax: 10 })).values("a")).toEqual([large, value])
})

it("files that are written before the audit stay, and inherit nothing from leftovers of their names", async () => {
  const disk = await diskWith(["a"], 12)
  for (const name of ["0-0-1.log", "0-0-2.log", "1-0-1.log", "2-0-0.log", "2-0-0.index", "3-0-0.log", "other"])
    disk.replace(pathOf(name), stale)
  const options = { shortTailsMax: 0 }
  const { audit, fileLog, put } = await restart(disk, options)
  await put("flushed", "small")
  await flushLog(fileLog)
  await put("referenced", large)
  await put("carried", "small")
  await fileLog.checkpoint()
  expect(fileLog.carried.file?.name).toMatch(/^0-0-[12]$/)
  await Promise.all([audit.finish(), audit.finish()])
  expect(disk.paths().filter((path) => disk.content(path).includes("stale"))).toEqual([])
  disk.crash()
  const { values } = await restart(disk.restarted("lost"), options)
  const found = await Promise.all(["a", "flushed", "referenced", "carried"].map(values))
  expect(found).toEqual([Array(12).fill(large), ["small"], [large], ["small"]])
})

it("a rewrite does not end while a leftover file exists", async () => {
  const disk = await diskWith(["a"])
  disk.replace(pathOf("9-0-0.log"), stale)
  await rewriteLog((await restart(disk)).fileLog, {
    generation: 1,
    isRepeated: false,
    isStale: () => false,
    convert: async (_, batch) => batch,
    plan: () => {},
    advance: async () => {}
  })
  expect(disk.paths()).not.toContain(pathOf("9-0-0.log"))
})

it("a closed log removes nothing, because its successor may have written new files", async () => {
  const disk = await diskWith(["a"])
  const { audit, close } = await restart(disk)
  const listLater = async (directory: string) => {
    await close()
    disk.replace(pathOf("2-0-0.log"), stale)
    return disk.list(directory)
  }
  Object.assign(disk, { listLater })
  await audit.finish()
  expect(disk.paths()).toContain(pathOf("2-0-0.log"))
})

it("a lack of descriptors is no damage, and the audit can be repeated", async () => {
  const disk = await diskWith(["a"])
  const { audit, fileLog } = await restart(disk)
  vi.spyOn(disk, "open").mockImplementationOnce(() => {
    throw new DiskError("ENOSPC", "too many open files")
  })
  await expect(audit.finish()).rejects.toThrow("too many open files")
  expect(audit.isPending).toBe(true)
  await audit.finish()
  expect([audit.isPending, fileLog.tables.damaged.size]).toEqual([false, 0])
})
