/**
 * Batches that the write-ahead log already has inside a journal's entry.
 */
import { setBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import type { DiskFile } from "@effectmq/storage/disk/Disk"
import type { Shard } from "@effectmq/storage/Shard"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it } from "vitest"
import { batchOf, entryOf, isFiller, plainOptions, put, readAll, run, seeded, startBare } from "./Support.js"

class CountingDisk extends SimulatedDisk {
  walBytes = 0

  override write(file: DiskFile, buffer: Uint8Array, position: number): Promise<number> {
    if (file.path.endsWith(".wal") && !isFiller(buffer)) this.walBytes += buffer.length
    return super.write(file, buffer, position)
  }
}

const start = (disk: SimulatedDisk) => startBare(disk, { walFileBytes: 64 * 1024 })
const putEntry = (journal: Shard, batch: Uint8Array) => {
  const { embedded, entry } = entryOf(batch)
  return put(journal, entry, { embedded })
}
const batchAt = (offset: number, value: string) => {
  const batch = batchOf([{ key: "k", value }])
  setBaseOffset(batch, offset)
  return batch
}
const valuesOf = async (shard: Shard) => (await readAll(shard)).map(({ value }) => value)

const started = async () => {
  const disk = new CountingDisk(seeded(1))
  const running = await start(disk)
  const journal = await running.open("journal", { ...plainOptions, syncsAlone: true })
  await putEntry(journal, batchAt(0, "first"))
  await run(running.engine.clean)
  disk.walBytes = 0
  return { ...running, disk, journal, shard: await running.open("applied") }
}

it("are written to the log once, and survive a power loss, across several files", async () => {
  const { close, disk, journal, shard } = await started()
  const values = Array.from({ length: 60 }, (_, index) => String(index).padEnd(2000, "."))
  for (const [offset, value] of values.entries()) {
    await putEntry(journal, batchAt(offset, value))
    await put(shard, batchAt(offset, value))
  }
  expect(disk.walBytes / (60 * 2000)).toBeLessThan(1.25)
  const after = await start(disk.restarted("lost"))
  expect(await valuesOf(await after.open("applied"))).toEqual(values)
  await Promise.all([close(), after.close()])
})

it("are written in full if they differ from the entry, even with the same checksum", async () => {
  const { close, disk, journal, shard } = await started()
  await putEntry(journal, batchAt(2 ** 16, "same records"))
  await put(shard, batchAt(0, "same records"))
  const after = await start(disk.restarted("lost"))
  expect((await readAll(await after.open("applied"))).map(({ offset }) => offset)).toEqual([0])
  await Promise.all([close(), after.close()])
})
