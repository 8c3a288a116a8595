/**
 * Large batches inside a journal's entries, which the file engine writes once, to the segments of the shards that they are meant for.
 */
import { batchEndOffset, setBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { DiskFile } from "@effectmq/storage/disk/Disk"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { type Fault, SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { StorageError } from "@effectmq/storage/StorageError"
import { describe, expect, it } from "vitest"
import { prepareCopy } from "../src/engines/file/backup/FileLogCopy.js"
import { batchOf, entryOf, isFiller, idOf, plainOptions, put, readAll, run, seeded, startBare } from "./Support.js"

const seeds = process.env.EFFECTMQ_TEST_FULL === "1" ? 1500 : 60
const applied: ShardOptions = { ...plainOptions, durability: "os" }
const engineOptions = { largeBatchBytes: 500, walFileBytes: 32_768, segmentBytes: 12_000, openFilesMax: 8, batchBytesMax: 16_384 }
const large = (name: string | number) => String(name).padEnd(1000, ".")
const valuesOf = async (shard: Shard) => (await readAll(shard)).map(({ value }) => value)

class CountingDisk extends SimulatedDisk {
  writtenBytes = 0

  override write(file: DiskFile, buffer: Uint8Array, position: number): Promise<number> {
    if (!isFiller(buffer) && !file.path.includes("catalog")) this.writtenBytes += buffer.length
    return super.write(file, buffer, position)
  }
}

/** What must survive a crash. */
class Ledger {
  /** The acknowledged entries of the journal, by offset. */
  readonly entries = new Map<number, Buffer>()
  /** The values that were committed to each shard. A shard may lack the last ones, but never has others. */
  readonly committed: Record<string, Array<string>> = { a: [], b: [] }
  /** How many of them were applied before the journal's last checkpoint. */
  readonly checkpointed: Record<string, number> = { a: 0, b: 0 }
  trimmed = 0
}

interface Operation {
  readonly topic: string
  readonly value: string
  readonly batch: Buffer
}

/** Uses the engine as a replica does: it logs entries, applies or replaces them later, and trims its journal. */
const startReplica = async (disk: SimulatedDisk, ledger = new Ledger(), options = {}) => {
  const running = await startBare(disk, { ...engineOptions, ...options })
  const journal = await running.open("journal", { ...plainOptions, syncsAlone: true })
  const state = await running.open("state")
  const shards: Record<string, Shard> = { a: await running.open("a", applied), b: await running.open("b", applied) }
  const destinations: Record<string, object> = { a: {}, b: {} }
  const unapplied: Array<ReadonlyArray<Operation>> = []
  const operationOf = (topic: string, value: string, before: ReadonlyArray<Operation>): Operation => {
    const batch = batchOf([{ key: "k", value }])
    const last = before.findLast((one) => one.topic === topic)
    setBaseOffset(batch, last === undefined ? shards[topic].endOffset() : batchEndOffset(last.batch))
    return { topic, value, batch }
  }
  const log = async (...appends: ReadonlyArray<readonly [topic: string, value: string]>) => {
    const operations: Array<Operation> = []
    for (const [topic, value] of appends) operations.push(operationOf(topic, value, [...unapplied.flat(), ...operations]))
    unapplied.push(operations)
    const { embedded, entry } = entryOf(...operations.map(({ batch }) => batch))
    const ranges = embedded.map((range, index) => ({
      ...range,
      destination: destinations[operations[index].topic]
    }))
    const offset = journal.endOffset()
    await put(journal, entry, { embedded: ranges })
    ledger.entries.set(offset, Buffer.concat(operations.map(({ batch }) => batch)))
  }
  const apply = (count = unapplied.length) =>
    Promise.all(
      unapplied
        .splice(0, count)
        .flat()
        .map(({ batch, topic, value }) => {
          ledger.committed[topic][shards[topic].endOffset()] = value
          return put(shards[topic], batch, { destination: destinations[topic] })
        })
    )
  const checkpoint = async () => {
    const ends = { a: shards.a.committedOffset(), b: shards.b.committedOffset() }
    await put(state, batchOf([{ key: "checkpoint", value: "" }]))
    Object.assign(ledger.checkpointed, ends)
    ledger.trimmed = Math.max(ledger.trimmed, journal.committedOffset() - unapplied.length)
    await run(journal.trim(ledger.trimmed))
  }
  const replace = (count = unapplied.length) => unapplied.splice(unapplied.length - count)
  return { ...running, apply, checkpoint, journal, ledger, log, replace, shards, unapplied }
}

const verify = async (disk: SimulatedDisk, ledger: Ledger): Promise<void> => {
  const { close, journal, shards } = await startReplica(disk)
  const found = new Map<number, Buffer | undefined>()
  await run(
    replayShard(journal, journal.startOffset(), (batch) => {
      for (const cursor = new RecordCursor(batch); cursor.next();) found.set(cursor.offset, Buffer.from(cursor.value ?? []))
    })
  )
  const lost = [...ledger.entries].filter(
    ([offset, entry]) => offset >= ledger.trimmed && found.get(offset)?.equals(entry) !== true
  )
  expect(lost.map(([offset]) => offset)).toEqual([])
  for (const [topic, shard] of Object.entries(shards)) {
    const values = await valuesOf(shard)
    expect(values).toEqual(ledger.committed[topic].slice(0, Math.max(values.length, ledger.checkpointed[topic])))
  }
  await close()
}

/** A replica whose engine knows both destinations, and has the catalog that staging needs. */
const warmed = async (options = {}) => {
  const disk = new CountingDisk(() => 0.1)
  const replica = await startReplica(disk, new Ledger(), options)
  await replica.log(["a", large("first")], ["b", large("first")])
  await replica.apply()
  await replica.checkpoint()
  await run(replica.engine.clean)
  disk.writtenBytes = 0
  return { ...replica, disk }
}

describe("staged batches", () => {
  it("are written once, with small ones between them, while several entries wait to be applied", async () => {
    const sizes = { walFileBytes: 2 ** 22, batchBytesMax: 2 ** 16, segmentBytes: 100_000 }
    const { apply, checkpoint, close, disk, engine, ledger, log } = await warmed(sizes)
    for (let index = 0; index < 40; index++) {
      await log(["a", String(index).padEnd(20_000, "a")], ["a", "small"], ["b", String(index).padEnd(20_000, "b")])
      if (index >= 3) await apply(1)
      if (index % 2 === 0) await checkpoint()
    }
    await apply()
    await checkpoint()
    await run(engine.clean)
    expect(disk.writtenBytes / (40 * 40_000)).toBeLessThan(1.1)
    await verify(disk.restarted("lost"), ledger)
    await close()
  })

  it("are synced with their entry, and are not records of their shard before they are applied", async () => {
    const { close, disk, ledger, log } = await warmed()
    await log(["a", large("staged")], ["b", "small"])
    expect(disk.content("/data/segments/3-0-0.log").includes(large("staged"))).toBe(true)
    await verify(disk.restarted("lost"), ledger)
    await close()
  })

  it("stay in the journal when another batch takes their place", async () => {
    const { apply, close, disk, engine, ledger, log, replace, shards } = await warmed()
    await log(["a", large("replaced")])
    replace()
    await log(["a", large("committed")])
    await apply()
    await verify(disk.restarted("kept"), ledger)
    await run(engine.clean)
    expect(await valuesOf(shards.a)).toEqual([large("first"), large("committed")])
    await verify(disk.restarted("lost"), ledger)
    await close()
  })

  it("outlive their shard until the journal needs them no more", async () => {
    const { checkpoint, close, disk, engine, ledger, log, replace } = await warmed()
    await log(["a", large("staged")])
    await run(engine.remove(idOf("a")))
    ledger.checkpointed.a = 0
    const restarted = disk.restarted("lost")
    await verify(restarted, ledger)
    await verify(restarted.restarted("lost"), ledger)
    replace()
    await checkpoint()
    await run(engine.clean)
    await run(engine.clean)
    expect(disk.list("/data/segments").filter((name) => name.startsWith("3-"))).toEqual([])
    await close()
  })

  it("stop the start if they are damaged after their sync", async () => {
    const { close, disk, log } = await warmed()
    await log(["a", large("staged")])
    const damaged = disk.restarted("kept")
    damaged.flipBit("/data/segments/3-0-0.log", damaged.content("/data/segments/3-0-0.log").indexOf("staged") * 8)
    await expect(startReplica(damaged)).rejects.toThrow(/3-0-0\.log is damaged/)
    await close()
  })

  it("are taken over by the catalog on a quiet node, and leave no file behind if they were never applied", async () => {
    const { apply, checkpoint, close, disk, log, replace, tick } = await warmed({ segmentBytes: 2000 })
    await log(["a", large("applied")], ["b", large("applied")])
    await apply()
    await log(["b", large("replaced")])
    replace()
    await checkpoint()
    const segments = () => disk.list("/data/segments").filter((name) => name.startsWith("4-") && name.endsWith(".log"))
    expect(segments()).toEqual(["4-0-0.log", "4-2-0.log"])
    for (let ticks = 0; ticks < 10; ticks++) await tick()
    expect(segments()).toEqual(["4-0-0.log"])
    const damaged = disk.restarted("kept")
    damaged.unlink("/data/segments/3-0-0.log")
    const after = await startReplica(damaged, new Ledger(), { toleratesDamagedSegments: true })
    expect(await valuesOf(after.shards.b)).toEqual([large("first"), large("applied")])
    await Promise.all([close(), after.close()])
  })

  it("are in a backup that began before they were overwritten", async () => {
    const { apply, close, engine, fileLog, ledger, log, replace } = await warmed()
    const copy = await prepareCopy(fileLog, { damaged: () => {}, repaired: () => {} })
    // The entry is logged after the backup's own checkpoint, and stays in the write-ahead log.
    await log(["a", large("replaced")])
    const checkpoint = fileLog.checkpoint.bind(fileLog)
    fileLog.checkpoint = async () => {}
    const files = await copy.capture()
    fileLog.checkpoint = checkpoint
    const atBackup = structuredClone(ledger)
    for (const [offset, entry] of ledger.entries) atBackup.entries.set(offset, entry)
    replace()
    await log(["a", large("committed")])
    await apply()
    await run(engine.clean)
    const restored = new SimulatedDisk(seeded(1))
    for (const folder of ["/data", "/data/wal", "/data/segments"]) restored.makeDirectory(folder)
    for (const file of files)
      restored.writev(restored.open(`/data/${file.path}`, "write"), [await file.read(0, file.sizeBytes)], 0)
    await copy.release()
    await verify(restored, atBackup)
    await close()
  })

  const faults: ReadonlyArray<Fault> = [
    { kind: "crash" },
    { kind: "torn" },
    { kind: "error", code: "EIO" },
    { kind: "error", code: "ENOSPC" },
    { kind: "partial", code: "ENOSPC" },
    { kind: "forgotten" }
  ]

  const workload = async (disk: SimulatedDisk, ledger: Ledger, random: () => number, life: number): Promise<void> => {
    const replica = await startReplica(disk, ledger)
    const pick = (count: number) => Math.floor(random() * count)
    const append = (step: number) =>
      [pick(3) === 0 ? "b" : "a", `${life}.${step}`.padEnd(pick(3) === 0 ? 50 : 600 + pick(3) * 200)] as const
    try {
      for (let step = 0; step < 60; step++) {
        const action = pick(20)
        if (action < 9)
          await Promise.all([replica.log(append(step), append(step)), replica.apply(pick(replica.unapplied.length))])
        else if (action < 14) await replica.apply(pick(3))
        else if (action < 16) replica.replace(Math.min(replica.unapplied.length, 1 + pick(2)))
        else if (action < 18) await replica.checkpoint()
        else if (action < 19) await run(replica.engine.clean)
        else for (let ticks = 0; ticks < 5; ticks++) await replica.tick()
      }
    } finally {
      await replica.close()
    }
  }

  it("lose nothing through replaced entries, a failing disk and power losses", async () => {
    for (let seed = 1; seed <= seeds; seed++) {
      const random = seeded(seed)
      const ledger = new Ledger()
      let disk = new SimulatedDisk(random)
      for (let life = 0; life < 3; life++) {
        disk.failAt(1 + Math.floor(random() * 400), faults[Math.floor(random() * faults.length)])
        await workload(disk, ledger, random, life).catch((error) => expect(error).toBeInstanceOf(StorageError))
        disk = disk.restarted(random() < 0.6 ? "lost" : "kept")
        await verify(disk.restarted("kept"), ledger).catch((cause) =>
          Promise.reject(new Error(`seed ${seed}: ${cause}`, { cause }))
        )
      }
    }
  }, 600_000)
})
