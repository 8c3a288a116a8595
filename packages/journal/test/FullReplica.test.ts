/**
 * A replica on a disk that another program keeps full begins a copy, in order to remove the shards that its group has removed.
 */
import { encodeEntry } from "@effectmq/schemas/journal/JournalEntry"
import { batchLayout } from "@effectmq/schemas/record/RecordBatch"
import { Disk } from "@effectmq/storage/disk/Disk"
import { DiskReserve, Reserve } from "@effectmq/storage/disk/DiskReserve"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { append, batchOf, plainOptions, run, start } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished, vi } from "vitest"
import { journalTopic } from "../src/replica/JournalStore.js"
import { Replica } from "../src/replica/Replica.js"

const mebibyte = 2 ** 20
const lineage = 1
const writer = { epoch: 2, progressed: () => {}, evicted: () => {} }
const reserveOptions = { directory: "/data", reserveBytes: 256 * mebibyte, reservePercent: 5, ballastBytesMax: 64 * mebibyte }
const large = [{ key: "k", value: "x".repeat(300_000) }]

const until = (condition: () => boolean) => vi.waitUntil(condition, { timeout: 10_000 })

const newDisk = (): SimulatedDisk => {
  const disk = new SimulatedDisk(() => 0.5)
  disk.totalBytes = 128 * mebibyte
  disk.makeDirectory("/data")
  return disk
}

const startOn = async (disk: SimulatedDisk) => {
  const reserve = new Reserve(disk, () => reserveOptions)
  await reserve.refresh()
  const services = Layer.merge(Layer.succeed(Disk, disk), Layer.succeed(DiskReserve, reserve))
  const layer = FileEngine.layerDisk({ directory: "/data/shards", walFileBytes: 4 * mebibyte })
  const { close, engine, open } = await start(Layer.provide(layer, services))
  const replica = new Replica({ engines: [engine], logEngine: engine, volatileEngines: [], run, warn: () => {} })
  onTestFinished(() => replica.close().then(close))
  const kept = await open("kept")
  return {
    engine,
    open,
    replica,
    /** The other program takes all free space in every turn of the event loop. */
    keepFull: () => {
      let next: NodeJS.Immediate
      const take = () => {
        disk.foreignBytes += disk.availableBytes
        next = setImmediate(take)
      }
      take()
      reserve.measure()
      onTestFinished(() => clearImmediate(next))
    },
    /** Other shard groups use up the room in the write-ahead log. */
    fillLog: async () => {
      const writeForever = async () => {
        for (;;) await append(kept, [{ key: "k", value: "x".repeat(10_000) }])
      }
      await expect(writeForever()).rejects.toMatchObject({ reason: "full" })
    },
    beginCopy: async () => {
      const wanted = (await replica.shards.states()).filter(({ key }) => key.includes("kept"))
      return replica.beginCopy(writer, lineage, wanted)
    }
  }
}

const segmentBytes = (disk: SimulatedDisk): number =>
  disk.paths().reduce((sum, path) => sum + (path.includes("/segments/") ? disk.sizeOf(path) : 0), 0)

it("removes more shards than the room for one attempt can record", { timeout: 30_000 }, async () => {
  const disk = newDisk()
  const { beginCopy, engine, fillLog, keepFull, open, replica } = await startOn(disk)
  for (let count = 0; count < 300; count++) await open(`empty-${count}`)
  const logs = await open("logs")
  for (let count = 0; count < 10; count++) await append(logs, large)
  await replica.found(lineage)
  await replica.admit(writer)
  await run(engine.clean)
  keepFull()
  for (let attempt = 0; attempt < 3; attempt++) {
    await fillLog()
    await beginCopy().catch(() => undefined)
  }
  await until(() => segmentBytes(disk) < mebibyte)
  expect([...replica.shards.held.keys()].filter((key) => !key.includes("empty"))).toEqual([expect.stringContaining("kept")])
})

it("frees the batches of its entries after a crash between checkpoint and trim", {
  timeout: 30_000
}, async () => {
  const disk = newDisk()
  const first = await startOn(disk)
  const { engine, replica } = first
  await first.open("logs")
  await replica.found(lineage)
  await replica.admit(writer)
  const key = [...replica.shards.held.keys()].find((one) => one.includes("logs")) as string
  for (let index = 1; index <= 10; index++) {
    const payload = batchOf(large)
    payload.writeBigInt64BE(BigInt(index - 1), batchLayout.baseOffset)
    replica.append(encodeEntry(index, writer.epoch, [{ kind: "append", key, payload }]))
    if (index < 10) replica.commit(index, 0)
    await until(() => replica.synced === index && replica.applied === replica.committed)
  }
  first.keepFull()
  const entryLog = await run(engine.open({ tenant: "default", topic: journalTopic, partition: 0 }, plainOptions))
  let crashed = disk
  vi.spyOn(entryLog, "trim").mockReturnValue(Effect.sync(() => void (crashed = disk.restarted("kept"))))
  await first.beginCopy()

  const second = await startOn(crashed)
  second.keepFull()
  await second.replica.admit(writer)
  expect([second.replica.isWhole, segmentBytes(crashed) > 2 * mebibyte]).toEqual([false, true])
  await second.beginCopy()
  await until(() => segmentBytes(crashed) < 100_000)
})
