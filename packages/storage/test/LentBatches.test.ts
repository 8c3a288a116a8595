/**
 * When the file engine gives back the memory of batches that are trimmed.
 */
import type { DiskFile } from "@effectmq/storage/disk/Disk"
import { asLent, takeLent, trimFrames } from "@effectmq/storage/batches/FrameMemory"
import { lend } from "@effectmq/storage/batches/LentBatch"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it } from "vitest"
import { appendBatch, batchOf, entryOf, plainOptions, put, run, seeded, startBare } from "./Support.js"

class WatchedDisk extends SimulatedDisk {
  onSegmentWrite = () => {}

  override write(file: DiskFile, buffer: Uint8Array, position: number): Promise<number> {
    if (file.path.endsWith(".log")) this.onSegmentWrite()
    return super.write(file, buffer, position)
  }
}

it("a trim gives a batch back at once, or after the flush that is writing it", async () => {
  const disk = new WatchedDisk(seeded(1))
  const { close, engine, open } = await startBare(disk)
  const shard = await open("a")
  const events: Array<string> = []
  for (const value of ["first", "second", "third"]) {
    const batch = batchOf([{ key: "k", value }])
    lend(batch, () => events.push(value))
    await appendBatch(shard, batch)
  }
  await run(shard.trim(1))
  expect(events).toEqual(["first"])
  disk.onSegmentWrite = () => {
    void run(shard.trim(2))
    events.push(`writes while the start is ${shard.startOffset()}`)
  }
  await run(engine.clean)
  expect(events).toEqual(["first", "writes while the start is 2", "second", "third"])
  await close()
})

it.each([
  { where: "staged", largeBatchBytes: 1000 },
  { where: "in the write-ahead log", largeBatchBytes: 100_000 }
])("a trimmed entry is not reused while the engine compares appends with its batch that is $where", async (options) => {
  // Empties the pool, which other tests may have filled.
  trimFrames()
  trimFrames()
  const { close, engine, open } = await startBare(new SimulatedDisk(seeded(2)), { ...options, walFileBytes: 65_536 })
  const journal = await open("journal", { ...plainOptions, syncsAlone: true })
  const shard = await open("a")
  const destination = {}
  const logAndTrim = async () => {
    const batch = batchOf([{ key: "k", value: "v".repeat(3000) }])
    batch.writeBigInt64BE(BigInt(shard.endOffset()))
    const built = entryOf(batch)
    const entry = asLent(built.entry)
    await put(journal, entry, { embedded: built.embedded.map((range) => ({ ...range, destination })) })
    await run(journal.trim(journal.endOffset()))
    return { batch, isFree: () => takeLent(entry.length)?.buffer === entry.buffer }
  }
  // The first entry raises the catalog's format.
  await put(shard, (await logAndTrim()).batch, { destination })
  await run(engine.clean)
  const { batch, isFree } = await logAndTrim()
  expect(isFree()).toBe(false)
  await put(shard, batch, { destination })
  expect(isFree()).toBe(true)
  await close()
})
