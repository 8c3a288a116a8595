/**
 * Files of the file engine that were damaged at rest: a start has all that was acknowledged or names the file, the scrub finds what a start
 * does not read, and a segment can be replaced from a sound copy.
 */
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { discardDamagedFiles, hasDamagedFiles, setAside } from "../src/engines/file/recovery/DamagedFiles.js"
import { scrubTails } from "../src/engines/file/recovery/Scrub.js"
import type { Shard, ShardOptions } from "../src/Shard.js"
import type { SoundCopy } from "../src/ports/ShardDamage.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { append, fileLayer, idOf, plainOptions, type Running, readAll, run, seeded, start, startBare } from "./Support.js"

const witnessPath = "/witness/shards"
const options = { witnessPath, largeBatchBytes: 1024 }
const valueOf = (index: number) => `value ${index}`.padEnd(index % 10 === 9 ? 1500 : 100, ".")

const fill = async (shard: Shard, count: number) => {
  for (let left = count; left > 0; left--)
    await append(shard, [{ key: `k${shard.endOffset() % 7}`, value: valueOf(shard.endOffset()) }])
}

const engineFiles = (disk: SimulatedDisk) =>
  new Map(disk.paths().flatMap((path) => (path.startsWith("/data/") ? [[path, disk.content(path)] as const] : [])))

/** A disk whose process was killed after `count` acknowledged records, and its files as they were a few records earlier. */
const killedAfter = async (count: number) => {
  const disk = new SimulatedDisk(seeded(count))
  const shard = await (await startBare(disk, options)).open("a")
  await fill(shard, count - 3)
  const older = engineFiles(disk)
  await fill(shard, 3)
  disk.crash()
  return { disk, older }
}

const damages: Readonly<Record<string, (bytes: Buffer, at: number, older: Buffer | undefined) => Buffer | undefined>> = {
  truncated: (bytes, at) => bytes.subarray(0, at),
  deleted: () => undefined,
  "zeroed to its end": (bytes, at) => bytes.fill(0, at),
  outdated: (_bytes, _at, older) => older
}

describe("a start", () => {
  it.each(Object.entries(damages))("never takes a file that is %s for a complete one", async (_, damage) => {
    let refusals = 0
    for (const count of [5, 40, 130]) {
      const { disk: killed, older } = await killedAfter(count)
      for (const [path, bytes] of engineFiles(killed)) {
        const usedBytes = bytes.findLastIndex((byte) => byte !== 0)
        for (const at of [0, usedBytes >> 1, usedBytes - 200, usedBytes - 30].filter((one) => one >= 0)) {
          const disk = killed.restarted("kept")
          disk.replace(path, damage(Buffer.from(bytes), at, older.get(path)))
          const outcome = await startBare(disk, options)
            .then(async (engine) => readAll(await engine.open("a")).finally(engine.close))
            .catch((error) => ({ error }))
          if (Array.isArray(outcome)) expect(outcome.length, `${path} at ${at}`).toBe(count)
          else
            expect(outcome.error, `${path} at ${at}`).toMatchObject({
              reason: "corrupt",
              message: expect.stringContaining("/data/")
            })
          if (!Array.isArray(outcome)) refusals++
        }
      }
    }
    expect(refusals).toBeGreaterThan(5)
  })

  it("refuses a directory that was deleted or replaced as a whole, until the witness is deleted", async () => {
    const { disk: killed, older } = await killedAfter(40)
    for (const [files, records] of [
      [older, 37],
      [new Map<string, Buffer>(), 0]
    ] as const) {
      const disk = killed.restarted("kept")
      for (const path of new Set([...engineFiles(disk).keys(), ...files.keys()])) disk.replace(path, files.get(path))
      await expect(startBare(disk, options)).rejects.toMatchObject({
        reason: "corrupt",
        message: expect.stringContaining(witnessPath)
      })
      // The refusal has made the witness durable.
      const later = disk.restarted("lost")
      await expect(startBare(later, options)).rejects.toMatchObject({ reason: "corrupt" })
      later.unlink(witnessPath)
      expect((await (await startBare(later, options)).open("a")).endOffset()).toBe(records)
    }
  })

  it("finds a log without a witness truncated inside a frame", async () => {
    const disk = (await killedAfter(5)).disk.restarted("kept")
    const path = "/data/wal/00000001.wal"
    disk.unlink(witnessPath)
    disk.replace(path, disk.content(path).subarray(0, disk.content(path).indexOf("value 3")))
    await expect(startBare(disk, options)).rejects.toMatchObject({ reason: "corrupt", message: expect.stringContaining(path) })
  })

  it("is empty after the files were set aside, and those of a second incident are not moved over them", async () => {
    const disk = (await killedAfter(130)).disk.restarted("kept")
    const before = engineFiles(disk)
    const damaged = { directory: "/data", witnessPath, reason: "a test" }
    await setAside(disk, damaged)
    expect(hasDamagedFiles(disk, "/data")).toBe(true)
    for (const [path, bytes] of before) expect(disk.content(path.replace("/data", "/data/damaged")).equals(bytes)).toBe(true)
    const engine = await startBare(disk, options)
    expect(await run(engine.engine.list)).toEqual([])
    await engine.close()
    await expect(setAside(disk, damaged)).rejects.toThrow(/first delete \/data\/damaged/)
  })

  it("sets many files aside in several turns, and deletes them in several turns", async () => {
    const disk = new SimulatedDisk(seeded(1))
    for (const folder of ["/data", "/data/wal", "/data/segments"]) disk.makeDirectory(folder)
    for (let at = 0; at < 100; at++) disk.close(disk.open(`/data/segments/${at}-0-0.log`, "write"))
    let nowMs = performance.now()
    const slowMachine = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
    onTestFinished(() => slowMachine.mockRestore())
    const filesAfterOneTurn = async (work: Promise<void>, folder: string) => {
      await new Promise(setImmediate)
      const left = disk.list(folder).length
      await work
      return [left > 0, disk.list(folder).length]
    }
    const moving = setAside(disk, { directory: "/data", witnessPath, reason: "a test" })
    expect(await filesAfterOneTurn(moving, "/data/segments")).toEqual([true, 0])
    expect(await filesAfterOneTurn(discardDamagedFiles(disk, "/data"), "/data/damaged/segments")).toEqual([true, 0])
  })
})

describe("a running engine", () => {
  const scrubbing = { ...options, scrubIntervalMs: 1, scrubBytesPerSecond: 2 ** 30 }
  const holding = (disk: SimulatedDisk, folder: string, text: string) =>
    disk.paths().find((path) => path.includes(folder) && disk.content(path).includes(text)) as string
  const flip = (disk: SimulatedDisk, path: string, text: string) => disk.flipBit(path, 8 * disk.content(path).indexOf(text))
  const copyOf = (shard: Shard): SoundCopy =>
    async function* ({ from, to }) {
      for (let offset = from; offset < to;) {
        const { batches, nextOffset } = await run(shard.read(offset, { bytesMax: 1 }))
        yield* batches
        offset = nextOffset
      }
    }
  const filled = async (disk: SimulatedDisk, shardOptions: ShardOptions = plainOptions): Promise<[Running, Shard]> => {
    const engine = await start(fileLayer(disk, scrubbing))
    const shard = await engine.open("a", shardOptions)
    await fill(shard, 100)
    return [engine, shard]
  }

  it("finds a damaged segment before a reader does, and replaces it from a sound copy", async () => {
    const disk = new SimulatedDisk(seeded(1))
    const [[engine, shard], [other, sound]] = await Promise.all([filled(disk), filled(new SimulatedDisk(seeded(2)))])
    await run(engine.engine.clean)
    const path = holding(disk, "segments", "value 33")
    flip(disk, path, "value 33")
    await vi.waitUntil(() => engine.engine.damage?.().length === 1, 20_000)
    expect(engine.engine.damage?.()).toEqual([{ id: idOf("a"), message: expect.stringContaining(path) }])
    expect((await run(shard.read(32, { bytesMax: 100_000 }))).nextOffset).toBe(33)
    await expect(readAll(shard)).rejects.toMatchObject({ reason: "corrupt" })

    await expect(run(engine.engine.repair?.(idOf("a"), copyOf(shard)) as never)).rejects.toMatchObject({ reason: "corrupt" })
    await run(engine.engine.repair?.(idOf("a"), copyOf(sound)) as never)
    expect(engine.engine.damage?.()).toEqual([])
    await Promise.all([fill(shard, 5), fill(sound, 5)])
    await engine.close()
    const restarted = await start(fileLayer(disk, options))
    expect(await readAll(await restarted.open("a"))).toEqual(await readAll(sound))
    await Promise.all([restarted.close(), other.close()])
  })

  it("replaces all segments of a compacted shard together, so that no deleted key returns", async () => {
    const disk = new SimulatedDisk(seeded(3))
    const compacted = { durability: "fsync", cleanup: "compact" } as const
    const [engine, shard] = await filled(disk, { ...compacted, compactionLagMs: Number.MAX_SAFE_INTEGER })
    const [other, sound] = await filled(new SimulatedDisk(seeded(4)), compacted)
    for (const one of [shard, sound]) await append(one, [{ key: "k1", value: undefined }])
    for (const one of [shard, sound]) await append(one, [{ key: "last", value: "to be damaged" }])
    for (const one of [engine, other, other]) await run(one.engine.clean)
    expect((await readAll(sound)).filter(({ key }) => key === "k1")).toEqual([])
    flip(disk, holding(disk, "segments", "to be damaged"), "to be damaged")
    await vi.waitUntil(() => engine.engine.damage?.().length === 1, 20_000)
    await run(engine.engine.repair?.(idOf("a"), copyOf(sound)) as never)
    expect(await readAll(shard)).toEqual(await readAll(sound))
    await Promise.all([engine.close(), other.close()])
  })

  it.each([0, 300, 599])("finds damage to record %i of a log that earlier passes have verified", async (index) => {
    const disk = new SimulatedDisk(seeded(6))
    const engine = await startBare(disk, { walFileBytes: 4 * 2 ** 20, segmentBytes: 4 * 2 ** 20 })
    const shard = await engine.open("a")
    for (let at = 0; at < 600; at++) await append(shard, [{ key: "k", value: `value ${at}`.padEnd(1900, ".") }])
    const damaged = vi.fn()
    const pass = async () => {
      const stepBytes: Array<number> = []
      for await (const bytes of scrubTails(engine.fileLog, { damaged, repaired: () => {} })) stepBytes.push(bytes)
      return stepBytes
    }
    expect([(await pass()).length, (await pass()).length, damaged.mock.calls]).toEqual([3, 3, []])
    flip(disk, holding(disk, "wal", `value ${index}.`), `value ${index}.`)
    await pass()
    expect(damaged).toHaveBeenCalledOnce()
    expect((await readAll(shard)).length).toBe(600)
    await engine.close()
  })

  it("writes a damaged log and catalog again from memory", async () => {
    const disk = new SimulatedDisk(seeded(5))
    const engine = await start(fileLayer(disk, scrubbing))
    await fill(await engine.open("a"), 5)
    const path = holding(disk, "wal", "value 2")
    flip(disk, path, "value 2")
    await vi.waitUntil(() => !disk.paths().includes(path), 20_000)
    flip(disk, "/data/catalog", "format")
    await vi.waitUntil(() => disk.content("/data/catalog").includes("format"), 20_000)
    await engine.close()
    const restarted = await startBare(disk, options)
    expect((await readAll(await restarted.open("a"))).length).toBe(5)
    await restarted.close()
  })
})
