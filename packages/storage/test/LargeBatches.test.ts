/**
 * Batches that the file engine writes once, to their segment, with a reference in the log.
 */
import type { DiskFile } from "@effectmq/storage/disk/Disk"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { describe, expect, it } from "vitest"
import { append, idOf, isFiller, plainOptions, readAll, run, seeded, startBare, until } from "./Support.js"

const seeds = process.env.EFFECTMQ_TEST_FULL === "1" ? 500 : 20
const os: ShardOptions = { ...plainOptions, durability: "os" }
const alone: ShardOptions = { ...plainOptions, syncsAlone: true }
const large = (name: string | number) => String(name).padEnd(1000, ".")
const put = (shard: Shard, value: string) => append(shard, [{ key: "k", value }])
const valuesOf = async (shard: Shard) => (await readAll(shard)).map(({ value }) => value)
const startEngine = (disk: SimulatedDisk) => startBare(disk, { largeBatchBytes: 500, walFileBytes: 32_768, openFilesMax: 32 })

class CountingDisk extends SimulatedDisk {
  segmentBytes = 0
  walBytes = 0
  segmentSyncs = 0
  walSyncs = 0
  areSegmentSyncsStuck = false

  override async write(file: DiskFile, buffer: Uint8Array, position: number): Promise<number> {
    const count = await super.write(file, buffer, position)
    if (file.path.endsWith(".log")) this.segmentBytes += count
    if (file.path.endsWith(".wal") && !isFiller(buffer)) this.walBytes += count
    return count
  }

  override async sync(file: DiskFile): Promise<void> {
    if (file.path.endsWith(".log")) this.segmentSyncs++
    if (file.path.endsWith(".log") && this.areSegmentSyncsStuck) await new Promise(() => {})
    await super.sync(file)
    if (file.path.endsWith(".wal")) this.walSyncs++
  }
}

/** An engine that has seen a large batch. By default a power loss takes all that was not synced. */
const started = async (random = () => 0.1) => {
  const disk = new CountingDisk(random)
  const running = await startEngine(disk)
  await put(await running.open("first"), large("first"))
  await run(running.engine.clean)
  Object.assign(disk, { segmentBytes: 0, walBytes: 0, segmentSyncs: 0 })
  return { ...running, disk }
}

describe("large batches", () => {
  it.each(["os", "interval", "fsync"] as const)("are written once, among small ones, with durability %s", async (durability) => {
    const { close, disk, engine, open } = await started(seeded(1))
    const shard = await open("a", { ...plainOptions, durability })
    const values = Array.from({ length: 200 }, (_, index) => (index % 3 === 0 ? `small ${index}` : large(index)))
    for (const value of values) await put(shard, value)
    await run(engine.clean)
    expect(disk.segmentBytes).toBe(shard.sizeBytes())
    expect(disk.walBytes).toBeLessThan(shard.sizeBytes() / 5)
    expect(await valuesOf(shard)).toEqual(values)
    await close()
  })

  it("with durability interval are synced in time", async () => {
    const { disk, open } = await started()
    await put(await open("a", { ...plainOptions, durability: "interval" }), large(1))
    const { walBytes } = disk
    // The mark that follows the sync.
    await until(() => disk.walBytes > walBytes)
    expect(await valuesOf(await (await startEngine(disk.restarted("lost"))).open("a"))).toEqual([large(1)])
  })

  it("become durable with a synced append to another shard, unless that one syncs alone", async () => {
    const { disk, open } = await started()
    const [applied, journal, state] = [await open("applied", os), await open("journal", alone), await open("state")]
    for (let index = 0; index < 3; index++) {
      await put(applied, large(index))
      await put(journal, "entry")
    }
    expect(disk.segmentSyncs).toBe(0)
    await put(journal, large("entry"))
    expect(disk.segmentSyncs).toBe(1)
    const before = await startEngine(disk.restarted("lost"))
    expect(await valuesOf(await before.open("applied"))).toEqual([])
    expect(await valuesOf(await before.open("journal"))).toEqual(["entry", "entry", "entry", large("entry")])
    await put(state, "checkpoint")
    const after = await startEngine(disk.restarted("lost"))
    expect(await valuesOf(await after.open("applied"))).toEqual([0, 1, 2].map(large))
  })

  it("that were lost take later appends to other shards along, also one whose sync had begun", async () => {
    const { disk, open } = await started()
    const [applied, journal, state] = [await open("applied", os), await open("journal", alone), await open("state")]
    await put(state, "earlier")
    await put(applied, large("lost"))
    await put(journal, "entry")
    const { walSyncs } = disk
    disk.areSegmentSyncsStuck = true
    void put(state, "checkpoint")
    await until(() => disk.walSyncs > walSyncs)
    const left = disk.restarted("lost")
    const first = await startEngine(left)
    expect(await valuesOf(await first.open("applied"))).toEqual([])
    expect(await valuesOf(await first.open("journal"))).toEqual(["entry"])
    await put(await first.open("state"), "later")
    const second = await startEngine(left.restarted("lost"))
    expect(await valuesOf(await second.open("state"))).toEqual(["earlier", "later"])
  })

  /** The log has the reference and what follows, the segment has nothing. */
  const afterLoss = async () => {
    const { disk, open } = await started()
    const shard = await open("a", os)
    for (const value of ["kept", large("lost"), "behind"]) await put(shard, value)
    await put(await open("journal", alone), "entry")
    return disk.restarted("lost")
  }

  it("that were lost do not bring back what followed when they are sent again", async () => {
    const disk = await afterLoss()
    const shard = await (await startEngine(disk)).open("a")
    for (const value of [large("lost"), "other"]) await put(shard, value)
    const again = await startEngine(disk.restarted("lost"))
    expect(await valuesOf(await again.open("a"))).toEqual(["kept", large("lost"), "other"])
  })

  it("that were lost leave a full disk open for readers", async () => {
    const disk = await afterLoss()
    disk.full = true
    const { open, tick } = await startEngine(disk)
    const shard = await open("a")
    expect(await valuesOf(shard)).toEqual(["kept"])
    await tick()
    await expect(put(shard, "refused")).rejects.toMatchObject({ reason: "full" })
    disk.full = false
    await tick()
    expect(await put(shard, "other")).toBe(1)
  })

  it("go into the log itself while the disk is full", async () => {
    const { disk, open } = await started()
    const shard = await open("a")
    await put(shard, large(0))
    disk.full = true
    await put(shard, large(1))
    disk.full = false
    await put(shard, large(2))
    expect(await valuesOf(await (await startEngine(disk.restarted("lost"))).open("a"))).toEqual([0, 1, 2].map(large))
  })

  it.each([plainOptions, os, alone])("that are damaged after a sync stop the start: %j", async (options) => {
    const { disk, open } = await started()
    const shard = await open("a", options)
    await put(await open("unsynced", os), large(0))
    await put(shard, large(1))
    if (options === os) await put(await open("first"), "synced")
    const left = disk.restarted("kept")
    left.flipBit("/data/segments/2-0-0.log", 4000)
    await expect(startEngine(left)).rejects.toMatchObject({ reason: "corrupt", message: expect.stringContaining("2-0-0.log") })
  })

  it("leave no file behind when they are trimmed or removed before a checkpoint", async () => {
    const { close, disk, engine, open } = await started()
    const [trimmed, removed] = [await open("trimmed"), await open("removed")]
    for (let index = 0; index < 5; index++) await run(trimmed.trim((await put(trimmed, large(index))) + 1))
    await put(removed, large(0))
    await run(engine.remove(idOf("removed")))
    await run(engine.clean)
    await close()
    expect([...disk.list("/data/segments")].sort()).toEqual(["1-0-0.index", "1-0-0.log"])
    expect(disk.openFiles).toBe(0)
  })

  it("survive trims, checkpoints and crashes at any moment", async () => {
    for (let seed = 1; seed <= seeds; seed++) await randomLives(seed)
  }, 600_000)
})

/** `values` by offset; `synced` and `answered` are ends. */
const modelOf = (topic: string, options: ShardOptions) => {
  return { topic, options, values: [] as Array<string>, synced: 0, answered: 0, trimmed: 0 }
}

const randomLives = async (seed: number): Promise<void> => {
  const random = seeded(seed)
  const below = (count: number) => Math.floor(random() * count)
  const models = [
    modelOf("plain", plainOptions),
    modelOf("os", os),
    modelOf("aged", { ...os, segmentMs: -1 }),
    modelOf("alone", alone)
  ]
  let disk = new SimulatedDisk(random)
  let unsynced: "lost" | "kept" = "kept"
  for (let life = 0; life < 6; life++) {
    const { close, engine, open } = await startBare(disk, { largeBatchBytes: 500, walFileBytes: 16_384, openFilesMax: 6 })
    const shards = await Promise.all(models.map(({ options, topic }) => open(topic, options)))
    for (const [index, model] of models.entries()) {
      const shard = shards[index]
      const [start, end, where] = [shard.startOffset(), shard.committedOffset(), `seed ${seed}, life ${life}, ${model.topic}`]
      expect(end, where).toBeGreaterThanOrEqual(unsynced === "kept" ? model.answered : model.synced)
      expect(start, where).toBeLessThanOrEqual(model.trimmed)
      expect(await valuesOf(shard), where).toEqual(model.values.slice(start, end))
      model.values.length = model.synced = model.answered = end
    }
    for (let step = 20 + below(120); step > 0; step--) {
      const index = below(models.length)
      const [model, shard, choice] = [models[index], shards[index], random()]
      if (choice < 0.1) {
        model.trimmed = Math.max(model.trimmed, shard.committedOffset() - below(4))
        run(shard.trim(model.trimmed)).catch(() => {})
      } else if (choice < 0.14) run(engine.clean).catch(() => {})
      else if (choice < 0.5) for (let turn = below(8); turn >= 0; turn--) await new Promise((resolve) => setImmediate(resolve))
      else {
        // Few different values, so that a later life writes the same bytes to the same place.
        const offset = shard.endOffset()
        model.values[offset] = [large(0), large(0), large(1), `small ${life}`][below(4)]
        const ends = models.map(({ values }) => values.length)
        const answered = () => {
          model.answered = offset + 1
          if (model.options === alone) model.synced = offset + 1
          if (model.options === plainOptions)
            for (const [at, one] of models.entries()) one.synced = Math.max(one.synced, ends[at])
        }
        put(shard, model.values[offset]).then(answered, () => {})
      }
    }
    expect(engine.fenced()).toBeUndefined()
    disk.crash()
    await close()
    unsynced = random() < 0.6 ? "lost" : "kept"
    disk = disk.restarted(unsynced)
  }
}
