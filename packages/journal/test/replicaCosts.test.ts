/**
 * What a replica spends on a batch, over the file engine: bytes written, new memory and checksums.
 */
import { encodeEntry } from "@effectmq/schemas/journal/JournalEntry"
import { Disk, type DiskFile } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { asLent, trimFrames } from "@effectmq/storage/batches/FrameMemory"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { append, batchOf, idOf, plainOptions, readAll, recordsOf, run, start } from "@effectmq/testing/engines/EngineHarness"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished, vi } from "vitest"
import { EntryTail } from "../src/core/EntryTail.js"
import { Owner } from "../src/owner/Owner.js"
import { journalTopic } from "../src/replica/JournalStore.js"
import { Replica } from "../src/replica/Replica.js"

const mebibyte = 1024 * 1024
const patience = { timeout: 60_000, interval: 2 }

class CountingDisk extends SimulatedDisk {
  writtenBytes = 0
  /** The memory from which the write-ahead log has written large entries. */
  readonly entryMemory = new Set<ArrayBufferLike>()

  override write(file: DiskFile, buffer: Uint8Array, position: number): Promise<number> {
    // A new file of the write-ahead log is filled with zeros once, and then reused.
    if (buffer.some((byte) => byte !== 0)) {
      this.writtenBytes += buffer.length
      if (file.path.endsWith(".wal") && buffer.length > 60_000) this.entryMemory.add(buffer.buffer)
    }
    return super.write(file, buffer, position)
  }
}

const startReplica = async (walFileBytes: number, warn: (message: string) => void = expect.fail) => {
  const disk = new CountingDisk(() => 0.5)
  const layer = FileEngine.layerDisk({ directory: "/data", walFileBytes, cleanIntervalMs: 3_600_000 })
  const { close, engine } = await start(Layer.provide(layer, Layer.succeed(Disk, disk)))
  const replica = new Replica({ engines: [engine], logEngine: engine, volatileEngines: [], run, warn })
  onTestFinished(() => replica.close().then(close))
  await replica.found(1)
  return { disk, engine, replica }
}

/** The test's batches fit into one file of the write-ahead log, so that only `checkpoint` writes segments. */
const startOwner = async (walFileBytes: number) => {
  const { disk, engine, replica } = await startReplica(walFileBytes)
  const connect = () => new Promise<void>(() => {})
  const owner = new Owner({ nodeId: 1, groupId: 1, epoch: 2, replicas: [1], replica, connect, changed: () => {} })
  await vi.waitUntil(() => owner.isOpen, patience)
  const shard = await run(owner.engines[0].open(idOf("orders"), plainOptions))
  const checkpoint = async () => {
    await replica.supersedeStored(idOf(journalTopic), 0)
    await run(engine.clean)
  }
  return { checkpoint, disk, shard }
}

it.each([
  { batchBytes: 64 * 1024, count: 32, ratioMax: 2.1 },
  { batchBytes: 1_000_000, count: 3, ratioMax: 1.15 }
])("writes at most $ratioMax bytes for each byte in batches of $batchBytes", async ({ batchBytes, count, ratioMax }) => {
  const { checkpoint, disk, shard } = await startOwner(10 * mebibyte)
  const records = [{ key: "k", value: "v".repeat(batchBytes) }]
  // The first batch raises the catalog's format, and shows the engine which shard the entries mean.
  await append(shard, records)
  await checkpoint()
  disk.writtenBytes = 0
  await Promise.all(Array.from({ length: count }, () => append(shard, records)))
  await checkpoint()
  const ratio = disk.writtenBytes / (count * batchBytes)
  expect(ratio).toBeGreaterThan(1)
  expect(ratio).toBeLessThanOrEqual(ratioMax)
})

it("reuses the memory of entries after a checkpoint, and readers do not notice", async () => {
  // Empties the pool, which other tests may have filled.
  trimFrames()
  trimFrames()
  const { checkpoint, disk, shard } = await startOwner(4 * mebibyte)
  const values = Array.from({ length: 16 }, (_, number) => number.toString(16).repeat(65_000))
  const held: Array<Uint8Array> = []
  for (const [offset, value] of values.entries()) {
    await append(shard, [{ key: "k", value }])
    held.push(...(await run(shard.read(offset, { bytesMax: 1 }))).batches)
    if (offset % 4 === 3) await checkpoint()
  }
  expect(disk.entryMemory.size).toBe(4)
  expect(recordsOf(held).map(({ value }) => value)).toEqual(values)
  expect((await readAll(shard)).map(({ value }) => value)).toEqual(values)
})

it("lets go of the bytes of a forgotten entry, even if garbage still refers to the entry", () => {
  const tail = new EntryTail({ epoch: 1, index: 0 })
  tail.push(encodeEntry(1, 1, []))
  const entry = tail.at(1)
  tail.forgetOldest()
  expect(entry?.bytes.length).toBe(0)
})

it("spares writers the copy to pooled memory, because the entry is a copy already", async () => {
  const { shard } = await startOwner(mebibyte)
  const batch = batchOf([{ key: "k", value: "v".repeat(10_000) }])
  expect(asLent(batch, shard) === batch).toBe(true)
})

it("verifies the batches of an entry that another node has built", async () => {
  const { replica } = await startReplica(mebibyte, () => {})
  await replica.admit({ epoch: 1, progressed: () => {}, evicted: () => {} })
  const key = "file/default/orders/0"
  const payload = batchOf([{ key: "k", value: "v".repeat(10_000) }])
  payload[5000] ^= 1
  const open = { kind: "open", key, payload: Buffer.from(JSON.stringify(plainOptions)) } as const
  replica.append(encodeEntry(1, 1, [open, { kind: "append", key, payload }]))
  replica.commit(1, 0)
  await vi.waitUntil(() => replica.fault !== undefined || replica.applied === 1, patience)
  expect([replica.fault?.reason, replica.shards.held.get(key)?.shard?.endOffset()]).toEqual(["malformed", 0])
})
