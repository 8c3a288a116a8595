import type { DiskFile } from "@effectmq/storage/disk/Disk"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it } from "vitest"
import { appendBatch, batchOf, recordsOf, run, seeded, startBare } from "./Support.js"

const mebibyte = 1024 * 1024

class WatchedDisk extends SimulatedDisk {
  readonly readInto = new Set<ArrayBufferLike>()

  override read(file: DiskFile, target: Uint8Array, position: number): Promise<number> {
    if (file.path.endsWith(".log")) this.readInto.add(target.buffer)
    return super.read(file, target, position)
  }
}

it("compaction reads a long log into the same few buffers, and keeps the right values", async () => {
  const disk = new WatchedDisk(seeded(1))
  const { close, engine, open } = await startBare(disk, { batchBytesMax: mebibyte, walFileBytes: 2 * mebibyte })
  const shard = await open("a", { durability: "os", cleanup: "compact", segmentBytes: 2 * mebibyte })
  const recordOf = (key: string, at: number) => ({ key, value: `${at}-`.padEnd(100_000, String(at)) })
  const kept = Array.from({ length: 100 }, (_, at) => recordOf(`key-${at}`, at))
  for (const [at, record] of kept.entries()) {
    await appendBatch(shard, batchOf(at % 2 === 0 ? [record] : [recordOf("replaced", at), record]))
  }
  await appendBatch(shard, batchOf([recordOf("replaced", 100)]))
  await run(engine.clean)
  // The two passes over 15 MB make at least 30 reads.
  expect(disk.readInto.size).toBeGreaterThan(0)
  expect(disk.readInto.size).toBeLessThan(15)
  const records = []
  for (let offset = shard.startOffset(); offset < shard.committedOffset();) {
    const { batches, nextOffset } = await run(shard.read(offset, { bytesMax: mebibyte }))
    records.push(...recordsOf(batches).map(({ key, value }) => ({ key, value })))
    offset = nextOffset
  }
  expect(JSON.stringify(records) === JSON.stringify([...kept, recordOf("replaced", 100)])).toBe(true)
  await close()
})
