/**
 * The file engine on a small disk: publishers stop at the reserve, and space can be freed after another program has filled the disk.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as Layer from "effect/Layer"
import { describe, expect, it } from "vitest"
import { Disk, type DiskService } from "../src/disk/Disk.js"
import { DiskReserve, Reserve } from "../src/disk/DiskReserve.js"
import * as FileEngine from "../src/FileEngine.js"
import type { Shard } from "../src/Shard.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { reserveReached, withinReserve } from "../src/shards/withinReserve.js"
import { append, idOf, plainOptions, readAll, run, seeded, start, startBare, until } from "./Support.js"

const mebibyte = 2 ** 20
const defaults = { directory: "/data", reserveBytes: 256 * mebibyte, reservePercent: 5, ballastBytesMax: 64 * mebibyte }

const diskOf = (totalBytes: number): SimulatedDisk => {
  const disk = new SimulatedDisk(seeded(1))
  disk.totalBytes = totalBytes
  disk.makeDirectory("/data")
  return disk
}

const startOn = async (disk: SimulatedDisk) => {
  const reserve = new Reserve(disk, () => defaults)
  await reserve.refresh()
  const services = Layer.merge(Layer.succeed(Disk, disk), Layer.succeed(DiskReserve, reserve))
  const running = await start(
    Layer.provide(FileEngine.layerDisk({ directory: "/data/shards", walFileBytes: mebibyte }), services)
  )
  return { ...running, reserve }
}

const write = (shard: Shard, bytes: number) => append(shard, [{ key: "k", value: "x".repeat(bytes) }])

const segmentBytes = (disk: SimulatedDisk): number =>
  disk.paths().reduce((sum, path) => sum + (path.includes("/segments/") ? disk.sizeOf(path) : 0), 0)

/** Another program takes all free space, now and in every turn of the event loop. Returns a function that ends it and deletes its files. */
const fillGreedily = (current: () => SimulatedDisk): (() => void) => {
  let next: NodeJS.Immediate
  const take = () => {
    current().foreignBytes += current().availableBytes
    next = setImmediate(take)
  }
  take()
  return () => {
    clearImmediate(next)
    current().foreignBytes = 0
  }
}

describe("the reserve", () => {
  it.each([
    [200 * mebibyte, 10 * mebibyte],
    [2 ** 42, 256 * mebibyte]
  ])("of a disk of %d bytes is %d bytes", (totalBytes, reserveBytes) => {
    expect(new Reserve(diskOf(totalBytes), () => defaults).reserveBytes).toBe(reserveBytes)
  })

  it("leaves a large disk that is 99 % full to publishers, without a warning", () => {
    const disk = diskOf(2 ** 42)
    disk.foreignBytes = 0.99 * 2 ** 42
    const reserve = new Reserve(disk, () => defaults)
    expect([reserve.roomBytes > 0, reserve.isLow(), reserve.ballast.targetBytes]).toEqual([true, false, 4 * mebibyte])
  })

  it("stops nobody if it is 0, or if the disk does not know its size", () => {
    const full = diskOf(mebibyte)
    full.foreignBytes = mebibyte
    const unknown: DiskService = diskOf(Number.POSITIVE_INFINITY)
    for (const reserve of [new Reserve(full, () => ({ ...defaults, reserveBytes: 0 })), new Reserve(unknown, () => defaults)])
      expect(reserve.roomBytes).toBe(Number.POSITIVE_INFINITY)
  })

  it("notices a full disk even if it is 0, so that deletions can free space", () => {
    const disk = diskOf(64 * mebibyte)
    const isExhausted = () => new Reserve(disk, () => ({ ...defaults, reserveBytes: 0 })).isExhausted
    expect(isExhausted()).toBe(false)
    disk.foreignBytes = disk.availableBytes
    expect(isExhausted()).toBe(true)
  })

  it.each([20_000, 300_000])(
    "stops a burst of batches of %d bytes, takes other writes, and reopens after a deletion",
    async (bytes) => {
      const disk = diskOf(24 * mebibyte)
      const { close, engine, open, reserve } = await startOn(disk)
      const [logs, offsets] = [withinReserve(await open("logs")), await open("offsets")]
      // All within one turn, so that no timer measures the disk.
      const results = await Promise.allSettled(Array.from({ length: (30 * mebibyte) / bytes }, () => write(logs, bytes)))
      expect(results.at(-1)).toEqual({ status: "rejected", reason: reserveReached })
      await run(engine.clean)
      expect(segmentBytes(disk)).toBeGreaterThan(16 * mebibyte)
      expect(disk.availableBytes).toBeGreaterThan(reserve.reserveBytes - 2 * bytes - 100_000)
      expect(reserve.isLow()).toBe(true)
      await write(offsets, 100)
      await run(engine.remove(idOf("logs")))
      await until(() => reserve.roomBytes > 10 * mebibyte)
      await write(withinReserve(offsets), bytes)
      await close()
    }
  )
})

describe("on a disk that another program keeps full", () => {
  const frees: Record<string, (running: Awaited<ReturnType<typeof startOn>>) => Promise<unknown>> = {
    "a removal": ({ engine }) => run(engine.remove(idOf("logs"))),
    "a trim of all records": async ({ open }) => run((await open("logs")).trim(Number.MAX_SAFE_INTEGER)),
    "a lower retention": async ({ open }) => open("logs").then(() => open("logs", { ...plainOptions, retentionBytes: 1000 }))
  }

  it.each(Object.keys(frees).flatMap((name) => [[name, 0] as const, [name, 3] as const]))(
    "%s frees space after %d restarts, and writes continue when there is room",
    async (name, restarts) => {
      let disk = diskOf(64 * mebibyte)
      let running = await startOn(disk)
      const logs = await running.open("logs")
      for (let count = 0; count < 40; count++) await write(logs, count % 2 === 0 ? 300_000 : 20_000)
      const end = fillGreedily(() => disk)
      try {
        for (let count = 0; count < restarts; count++) {
          await running.close()
          disk = disk.restarted("kept")
          running = await startOn(disk)
          await write(await running.open("offsets"), 100)
        }
        await frees[name]?.(running)
        await until(() => segmentBytes(disk) < (name === "a lower retention" ? 3 * mebibyte : 1000))
      } finally {
        end()
      }
      await running.reserve.refresh()
      await write(withinReserve(await running.open("new")), 500_000)
      expect(running.reserve.ballast.missingBytes).toBe(0)
      await running.close()
      running = await startOn(disk.restarted("lost"))
      expect(await readAll(await running.open("offsets"))).toHaveLength(restarts)
      await running.close()
    }
  )

  it("ordinary writes leave a part of the ballast for a removal", async () => {
    const disk = diskOf(64 * mebibyte)
    const { close, engine, open, reserve } = await startOn(disk)
    const offsets = await open("offsets")
    const end = fillGreedily(() => disk)
    try {
      const writeForever = async () => {
        for (;;) await write(offsets, 20_000)
      }
      await expect(writeForever()).rejects.toMatchObject({ reason: "full" })
      expect(reserve.ballast.sizeBytes).toBeGreaterThan(reserve.ballast.targetBytes / 4)
      reserve.measure()
      engine.space?.expectRemoval()
      await until(() => engine.fenced() === undefined)
      const large = write(await open("journal"), 300_000)
      await Promise.all([expect(large).rejects.toMatchObject({ reason: "full" }), write(offsets, 100)])
    } finally {
      end()
    }
    await close()
  })

  it("makes room for a removal after other writes have used up the files that were meant for it", async () => {
    const disk = diskOf(64 * mebibyte)
    const { close, engine, open, reserve } = await startOn(disk)
    const offsets = await open("offsets")
    const end = fillGreedily(() => disk)
    try {
      const writeForever = async () => {
        for (;;) await write(offsets, 5_000)
      }
      while (reserve.ballast.sizeBytes > reserve.ballast.targetBytes / 8 + 256 * 1024) {
        engine.space?.expectRemoval()
        await until(() => engine.fenced() === undefined)
        await expect(writeForever()).rejects.toMatchObject({ reason: "full" })
      }
      for (let group = 0; group < 3; group++) {
        await engine.space?.makeRoomForRemoval?.()
        await write(offsets, 100)
        await expect(writeForever()).rejects.toMatchObject({ reason: "full" })
      }
    } finally {
      end()
    }
    const recovered = await startOn(disk.restarted("lost"))
    expect(await readAll(await recovered.open("offsets"))).toHaveLength(offsets.committedOffset())
    await recovered.close()
    await close()
  })

  it("a trim that frees no file is stored by a stop while the disk stays full", async () => {
    const disk = diskOf(64 * mebibyte)
    const { close, open } = await startOn(disk)
    const shard = await open("offsets")
    const end = fillGreedily(() => disk)
    try {
      const writeForever = async () => {
        for (;;) await write(shard, 20_000)
      }
      await expect(writeForever()).rejects.toMatchObject({ reason: "full" })
      await run(shard.trim(1))
      await close()
    } finally {
      end()
    }
    const recovered = await startOn(disk.restarted("lost"))
    expect((await recovered.open("offsets")).startOffset()).toBe(1)
    await recovered.close()
  })

  it("a segment that found no space leaves no file behind when its shard is removed", async () => {
    const disk = diskOf(64 * mebibyte)
    const { close, engine, open } = await startOn(disk)
    const deleted = await open("deleted")
    for (let count = 0; count < 15; count++) await write(deleted, 20_000)
    // The records fit, and their index does not.
    disk.foreignBytes += disk.availableBytes - deleted.sizeBytes()
    await run(engine.clean).catch(() => undefined)
    await run(engine.remove(idOf("deleted")))
    await until(() => segmentBytes(disk) === 0)
    await close()
  })

  it("the end of a backup leaves the files of a segment that found no space at first, while the catalog names them", async () => {
    const disk = diskOf(64 * mebibyte)
    const { close, fileLog } = await startBare(disk)
    const shard = fileLog.open(idOf("logs"), plainOptions)
    await write(shard, 100)
    const endBackup = fileLog.holdSegments()
    disk.foreignBytes += disk.availableBytes
    await expect(fileLog.flush(shard)).rejects.toMatchObject({ code: "ENOSPC" })
    disk.foreignBytes = 0
    await fileLog.checkpoint()
    await fileLog.seal(shard.segments[0])
    // The process dies before it has saved a catalog without the segment.
    shard.drop(0, 1)
    await endBackup()
    const recovered = await startBare(disk.restarted("kept"))
    expect(await readAll(await recovered.open("logs"))).toHaveLength(1)
    await recovered.close()
    await until(() => segmentBytes(disk) === 0)
    await close()
  })

  it("a trimmed shard of a deleted topic takes the offsets of a batch that finds no space, until it is opened again", async () => {
    const disk = diskOf(64 * mebibyte)
    const { close, engine, open, reserve } = await startOn(disk)
    const [deleted, offsets] = [await open("deleted"), await open("offsets")]
    const apply = () => {
      const builder = new RecordBatchBuilder()
      for (const key of ["a", "b"]) builder.append(1, key, Buffer.alloc(150_000))
      return new Promise((resolve) => deleted.appendStored?.(builder.finish(), (error) => resolve(error?.reason)))
    }
    const end = fillGreedily(() => disk)
    try {
      while (engine.fenced() === undefined) await write(offsets, 20_000).catch(() => undefined)
      reserve.measure()
      engine.space?.expectRemoval()
      await until(() => engine.fenced() === undefined)
      expect(await apply()).toBe("full")
      for (const { trim } of engine.space?.prepareTrims?.(({ topic }) => topic === "deleted") ?? []) trim()
      expect([await apply(), deleted.startOffset(), deleted.committedOffset()]).toEqual([undefined, 2, 2])
      await open("deleted")
      expect(await apply()).toBe("full")
    } finally {
      end()
    }
    await close()
  })

  it("a prepared trim frees a shard without a write to the log, and leaves later records", async () => {
    const disk = diskOf(64 * mebibyte)
    const { close, engine, open } = await startOn(disk)
    const [deleted, renewed] = [await open("deleted"), await open("renewed")]
    for (let count = 0; count < 10; count++) await write(deleted, 300_000)
    await write(renewed, 100)
    const trims = engine.space?.prepareTrims?.(() => true) ?? []
    await write(renewed, 100)
    await run(engine.clean)
    const end = fillGreedily(() => disk)
    try {
      while (engine.fenced() === undefined) await write(renewed, 20_000).catch(() => undefined)
      for (const { trim } of trims) trim()
      await until(() => segmentBytes(disk) < mebibyte)
      expect([deleted.startOffset(), renewed.startOffset()]).toEqual([10, 1])
    } finally {
      end()
    }
    await close()
  })
})
