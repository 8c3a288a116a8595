import type { DiskFile } from "@effectmq/storage/disk/Disk"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it, onTestFinished } from "vitest"
import { append, fileLayer, readAll, run, seeded, start, startBare } from "./Support.js"

it("a key filter reads little of what it does not pass", async () => {
  class CountingDisk extends SimulatedDisk {
    bytesRead = 0
    override async read(file: DiskFile, target: Uint8Array, position: number): Promise<number> {
      const count = await super.read(file, target, position)
      this.bytesRead += count
      return count
    }
  }
  const disk = new CountingDisk(seeded(3))
  const one = await start(fileLayer(disk, { walFileBytes: 300_000, groupBytesMax: 100_000, segmentBytes: 1_000_000 }))
  onTestFinished(one.close)
  const shard = await one.open("__mqtt")
  for (let index = 0; index < 300; index++) {
    await append(shard, [{ key: index === 150 ? "quiet" : `loud-${index % 9}`, value: "x".repeat(2000) }])
  }
  await run(one.engine.clean)
  disk.bytesRead = 0
  const found = await readAll(shard, { keyFilter: (key) => Buffer.from(key).toString() === "quiet" })
  expect(found.map((record) => record.offset)).toEqual([150])
  expect(disk.bytesRead).toBeLessThan(20_000)
})

it("indexes no keys of other topics, and a reader by key still finds its records", async () => {
  const disk = new SimulatedDisk(seeded(3))
  const { close, engine, open } = await startBare(disk)
  onTestFinished(close)
  const shard = await open("orders")
  for (let batch = 0; batch < 20; batch++)
    await append(
      shard,
      Array.from({ length: 50 }, (_, index) => ({ key: `customer-${batch}-${index}`, value: "x" }))
    )
  await run(engine.clean)
  const indexBytes = disk.paths().reduce((sum, path) => sum + (path.endsWith(".index") ? disk.sizeOf(path) : 0), 0)
  expect(indexBytes).toBeGreaterThan(0)
  expect(indexBytes).toBeLessThan(1000)
  const found = await readAll(shard, { keyFilter: (key) => Buffer.from(key).toString() === "customer-7-7" })
  expect(found.map(({ key }) => key)).toContain("customer-7-7")
})
