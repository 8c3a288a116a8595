/**
 * Very many shards with short tails: a checkpoint carries them in one file, and its work does not grow with their number.
 * The fault sweep also carries tails, with a fault at each call of the disk.
 */
import * as Effect from "effect/Effect"
import { describe, expect, it, vi } from "vitest"
import { cleanInRounds } from "../src/engines/file/cleaning/cleanInRounds.js"
import type { FileLogOptions } from "../src/engines/file/FileLogOptions.js"
import { prepareCopy } from "../src/engines/file/backup/FileLogCopy.js"
import { flushLog, rewriteLog } from "../src/engines/file/rewriteLog.js"
import { scrub } from "../src/engines/file/recovery/Scrub.js"
import { lend } from "../src/batches/LentBatch.js"
import type { Shard } from "../src/Shard.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { append, appendBatch, batchOf, idOf, readAll, run, seeded, startBare } from "./Support.js"

const options: Partial<FileLogOptions> = {
  shortTailsMax: 8,
  walFileBytes: 1024 * 1024,
  groupBytesMax: 65_536
}

const callsSince = (disk: SimulatedDisk, after: number) =>
  Array.from({ length: disk.calls - after }, (_, index) => disk.callAt(after + index + 1))
const tailsFiles = (disk: SimulatedDisk) => disk.paths().filter((path) => path.includes("/segments/0-0-"))
const valuesOf = async (shard: Shard) => (await readAll(shard)).map(({ value }) => value)

/** The first round of records is carried, and the write-ahead log no longer has it. */
const carrying = async (count: number, more: Partial<FileLogOptions> = {}) => {
  const disk = new SimulatedDisk(seeded(count))
  const engine = await startBare(disk, { ...options, ...more })
  const shards = await Promise.all(Array.from({ length: count }, (_, at) => engine.open(`t${at}`)))
  const write = (round: number, bytes = 0) =>
    Promise.all(shards.map((shard, at) => append(shard, [{ key: "k", value: `${round} of ${at}`.padEnd(bytes) }])))
  const checkpoint = async () => {
    engine.fileLog.files.retireAll()
    await append(await engine.open("other"), [{ key: "k", value: "in the next file" }])
    await engine.fileLog.checkpoint()
  }
  await write(1)
  await checkpoint()
  return { ...engine, disk, shards, write, checkpoint }
}

const valuesAfterCrash = async (disk: SimulatedDisk, topic: string) => {
  const engine = await startBare(disk.restarted("lost"), options)
  const values = await valuesOf(await engine.open(topic))
  await engine.close()
  return values
}

const scrubAll = async (log: Parameters<typeof scrub>[0]) => {
  const reports: Array<string> = []
  for await (const _ of scrub(log, { damaged: () => reports.push("damaged"), repaired: () => reports.push("repaired") }));
  return reports
}

describe("a checkpoint", () => {
  it("keeps the files of the log if the log is fenced before the catalog is saved", async () => {
    const { close, disk, fileLog, write } = await carrying(12)
    await write(2)
    fileLog.files.retireAll()
    // A checkpoint advances this number just before it saves the catalog.
    let { walSequence } = fileLog
    Object.defineProperty(fileLog, "walSequence", {
      get: () => walSequence,
      set: (sequence: number) => {
        walSequence = sequence
        fileLog.wal.fence(new Error("the disk has failed"))
      }
    })
    await expect(flushLog(fileLog)).rejects.toThrow("the disk has failed")
    await close()
    await disk.syncDirectory("/data/wal")
    expect(await valuesAfterCrash(disk, "t3")).toEqual(["1 of 3", "2 of 3"])
  })

  it("makes about as many calls of the disk for 2,000 short tails as for 200, and a start has all records", async () => {
    const calls: Array<number> = []
    for (const count of [200, 2000]) {
      const { close, disk, fileLog, write } = await carrying(count)
      await write(2)
      const before = disk.calls
      await fileLog.checkpoint()
      // The log writes its mark and prepares its next file in the background, so a few of its calls may fall into this time.
      const logCalls = callsSince(disk, before).filter((call) => JSON.stringify(call).includes("/wal")).length
      expect(logCalls).toBeLessThan(10)
      calls.push(disk.calls - before - logCalls)
      expect(disk.paths().filter((path) => path.includes("/segments/")).length).toBeLessThan(20)
      for (const at of [0, 100, count - 1]) expect(await valuesAfterCrash(disk, `t${at}`)).toEqual([`1 of ${at}`, `2 of ${at}`])
      await close()
    }
    expect(calls[1]).toBeLessThanOrEqual(calls[0] + 2)
  })

  it("carries nothing for a few shards", async () => {
    const { close, disk } = await carrying(7)
    expect(tailsFiles(disk)).toEqual([])
    await close()
  })

  it("does not write a carried batch again, also after a restart", async () => {
    const first = await carrying(200)
    await first.close()
    const { disk } = first
    const [path] = tailsFiles(disk)
    const sizeBytes = disk.sizeOf(path)
    const { close, fileLog, open } = await startBare(disk, options)
    await append(await open("t100"), [{ key: "k", value: "more" }])
    await fileLog.checkpoint()
    expect(tailsFiles(disk)).toEqual([path])
    expect(disk.sizeOf(path) - sizeBytes).toBeLessThan(300)
    expect(disk.content("/data/catalog").toString()).toContain('"tails":')
    await close()
  })

  it("keeps the carried tails within twice the size of a log file, and writes the longest to segments", async () => {
    const walFileBytes = 32 * 1024
    const { checkpoint, close, disk, fileLog, shards, write } = await carrying(100, { walFileBytes })
    for (let round = 2; round < 12; round++) {
      await write(round, 200)
      await checkpoint()
      expect(fileLog.tails.sizeBytes).toBeLessThan(2 * walFileBytes)
      expect(tailsFiles(disk).map((path) => disk.sizeOf(path) < 5 * walFileBytes)).toEqual([true])
    }
    for (const at of [0, 50, 99]) expect(await valuesAfterCrash(disk, `t${at}`)).toEqual(await valuesOf(shards[at]))
    await close()
  })

  it("gives the memory of a carried batch back to its lender", async () => {
    const { close, fileLog, shards } = await carrying(100)
    const batch = batchOf([{ key: "k", value: "lent" }])
    lend(batch, () => batch.fill(0))
    await appendBatch(shards[50], batch)
    await fileLog.checkpoint()
    expect(batch.every((byte) => byte === 0)).toBe(true)
    expect(await valuesOf(shards[50])).toEqual(["1 of 50", "lent"])
    await close()
  })
})

describe("the file of carried tails", () => {
  it("does not bring back what was trimmed or removed, and shrinks without another write", async () => {
    const { close, disk, engine, fileLog, open, shards, tick } = await carrying(200)
    await run(shards[100].trim(1))
    await run(engine.remove(idOf("t101")))
    await append(await open("t101"), [{ key: "k", value: "successor" }])
    expect([await valuesAfterCrash(disk, "t100"), await valuesAfterCrash(disk, "t101")]).toEqual([[], ["successor"]])
    await fileLog.checkpoint()
    expect([await valuesAfterCrash(disk, "t100"), await valuesAfterCrash(disk, "t101")]).toEqual([[], ["successor"]])
    await Promise.all(shards.slice(0, 199).map(({ id }) => run(engine.remove(id))))
    await tick()
    expect(tailsFiles(disk)).toEqual([])
    expect(await valuesAfterCrash(disk, "t199")).toEqual(["1 of 199"])
    await close()
  })

  const damages: Readonly<Record<string, (bytes: Buffer) => Buffer | undefined>> = {
    deleted: () => undefined,
    truncated: (bytes) => bytes.subarray(0, -1),
    zeroed: (bytes) => bytes.fill(0),
    changed: (bytes) => bytes.fill(7, 19, 20)
  }

  it.each(Object.entries(damages))("stops a start if it is %s, unless the scrub has written it again", async (_, damage) => {
    const { close, disk, fileLog } = await carrying(100)
    const [path] = tailsFiles(disk)
    disk.replace(path, damage(disk.content(path)))
    await expect(valuesAfterCrash(disk, "t50")).rejects.toMatchObject({
      reason: "corrupt",
      message: expect.stringContaining(path)
    })
    expect(await scrubAll(fileLog)).toEqual(["damaged", "repaired"])
    expect(await scrubAll(fileLog)).toEqual([])
    expect(await valuesAfterCrash(disk, "t50")).toEqual(["1 of 50"])
    await close()
  })

  it("is written anew, and not continued, if it was deleted", async () => {
    const { checkpoint, close, disk, write } = await carrying(100)
    disk.replace(tailsFiles(disk)[0], undefined)
    await write(2)
    await checkpoint()
    expect(await valuesAfterCrash(disk, "t50")).toEqual(["1 of 50", "2 of 50"])
    await close()
  })

  it("is part of a copy, although the log replaces it meanwhile", async () => {
    const { close, disk, fileLog } = await carrying(100)
    const copy = await prepareCopy(fileLog, { damaged: () => {}, repaired: () => {} })
    const files = await copy.capture()
    await fileLog.checkpoint("segments")
    const target = new SimulatedDisk(seeded(1))
    for (const folder of ["/data", "/data/wal", "/data/segments"]) target.makeDirectory(folder)
    for (const { path, read, sizeBytes } of Array.from(files, (file) => ({ ...file, read: file.read.bind(file) })))
      target.writev(target.open(`/data/${path}`, "write"), [await read(0, sizeBytes)], 0)
    await copy.release()
    expect(tailsFiles(disk)).toEqual([])
    const restored = await startBare(target, options)
    expect(await valuesOf(await restored.open("t50"))).toEqual(["1 of 50"])
    await Promise.all([restored.close(), close()])
  })

  it("is emptied by a rewrite, which must leave no stale batch", async () => {
    const { close, disk, fileLog } = await carrying(100)
    let seen = 0
    await rewriteLog(fileLog, {
      generation: 1,
      isRepeated: false,
      isStale: () => ++seen < 0,
      convert: (_, batch) => Promise.resolve(batch),
      plan: () => {},
      advance: () => Promise.resolve()
    })
    expect([seen, tailsFiles(disk)]).toEqual([101, []])
    await close()
  })
})

describe("the catalog of very many shards", () => {
  it("is saved once for all shards that were removed since the last tick", async () => {
    const { close, disk, engine, fileLog, shards, tick } = await carrying(5)
    for (let at = 0; at < 10_000; at++) fileLog.open(idOf("idle", at), { durability: "fsync", cleanup: "delete" })
    const before = disk.calls
    for (const { id } of shards) await run(engine.remove(id))
    await tick()
    expect(callsSince(disk, before).filter((call) => call.startsWith("rename"))).toHaveLength(1)
    expect(disk.paths().filter((path) => path.endsWith(".log"))).toHaveLength(1)
    await close()
  })
})

describe("long work of the file engine", () => {
  it("removes the files of many segments over several turns", async () => {
    const { close, disk, fileLog } = await carrying(300, { shortTailsMax: 1000 })
    let turn = 0
    const removalsByTurn: Array<number> = []
    const unlink = disk.unlink.bind(disk)
    disk.unlink = (path) => {
      if (removalsByTurn[turn] === undefined) setImmediate(() => turn++)
      removalsByTurn[turn] = (removalsByTurn[turn] ?? 0) + (path.endsWith(".log") ? 1 : 0)
      unlink(path)
    }
    await Promise.all([...fileLog.shardsByNumber.values()].map(({ id }) => fileLog.remove(id)))
    await fileLog.checkpoint()
    expect(disk.list("/data/segments")).toEqual([])
    expect(Math.max(...removalsByTurn)).toBeLessThanOrEqual(64)
    await close()
  })

  it("spreads the look at very many shards over the interval of cleaning", async () => {
    const shards = Array.from({ length: 6100 }, (_, at) => at)
    const looked: Array<ReadonlyArray<number>> = []
    const clean = (slice: ReadonlyArray<number>) =>
      Effect.suspend(() => (looked.push(slice) < 3 ? Effect.void : Effect.interrupt))
    await Effect.runPromiseExit(cleanInRounds(shards.length, 3, () => shards, clean))
    expect(looked.map(({ length }) => length)).toEqual([2034, 2034, 2032])
    expect(looked.flat()).toEqual(shards)
  })

  it("releases the full file of the log at the checkpoint that its end has started", async () => {
    const { close, fileLog, open } = await startBare(new SimulatedDisk(seeded(1)))
    const shards = await Promise.all(Array.from({ length: 30 }, (_, at) => open(`t${at}`)))
    for (let at = 0; fileLog.files.current?.sequence === 1; at++) await append(shards[at % 30], [{ key: "k", value: "v" }])
    await vi.waitUntil(() => fileLog.walSequence === 2, 20_000)
    await close()
  })

  it("writes a tail of very many small batches in several chunks", async () => {
    const { close, fileLog, open } = await startBare(new SimulatedDisk(seeded(1)), { ...options, segmentBytes: 2 ** 20 })
    const shard = await open("small")
    await Promise.all(Array.from({ length: 9000 }, () => append(shard, [{ key: undefined, value: "v" }])))
    await fileLog.checkpoint()
    const [{ segments }] = fileLog.shardsByNumber.values()
    expect((await fileLog.tables.get(segments[0])).chunks.map(({ endOffset }) => endOffset)).toEqual([8192, 9000])
    await close()
  })

  it("flushes tails of many small batches one at a time, and short tails together", async () => {
    const { close, fileLog, open } = await startBare(new SimulatedDisk(seeded(1)), { ...options, segmentBytes: 2 ** 20 })
    const shards = [await open("a"), await open("b")]
    const { writeBehind } = fileLog
    const flush = writeBehind.flush.bind(writeBehind)
    let runningCount = 0
    const runningCounts: Array<number> = []
    vi.spyOn(writeBehind, "flush").mockImplementation((...given) => {
      runningCounts.push(++runningCount)
      return flush(...given).finally(() => runningCount--)
    })
    for (const length of [1025, 1]) {
      await Promise.all(shards.flatMap((shard) => Array.from({ length }, () => append(shard, [{ key: undefined, value: "v" }]))))
      await fileLog.checkpoint()
    }
    expect(runningCounts).toEqual([1, 1, 1, 2])
    await close()
  })

  it("compacts very many small batches in several chunks", async () => {
    const settings = { ...options, compactSegmentBytes: 2 ** 20 }
    const { close, fileLog } = await startBare(new SimulatedDisk(seeded(1)), settings)
    const shard = fileLog.open({ tenant: "default", topic: "small", partition: 0 }, { durability: "fsync", cleanup: "compact" })
    await Promise.all(Array.from({ length: 5001 }, (_, at) => append(shard, [{ key: `k${at % 5000}`, value: "v" }])))
    await fileLog.clean("all")
    expect((await fileLog.tables.get(shard.segments[0])).chunks.map(({ endOffset }) => endOffset)).toEqual([4097, 5001])
    await close()
  })
})
