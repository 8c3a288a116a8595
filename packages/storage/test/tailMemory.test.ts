/**
 * When batches leave the memory of the file engine.
 */
import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it, onTestFinished, vi } from "vitest"
import { EarlyCheckpoints, ticksBetweenCheckpoints } from "../src/engines/file/checkpoints/EarlyCheckpoints.js"
import { appendBatch, batchOf, run, seeded, startBare } from "./Support.js"

const withBatches = async (count: number) => {
  const sizes = {
    walFileBytes: 4_000_000,
    segmentBytes: 4_000_000,
    batchBytesMax: 200_000,
    groupBytesMax: 200_000,
    largeBatchBytes: 1_000_000
  }
  const running = await startBare(new SimulatedDisk(seeded(1)), sizes)
  onTestFinished(running.close)
  const shard = await running.open("a")
  for (let at = 0; at < count; at++) await appendBatch(shard, batchOf([{ key: "k", value: "v".repeat(100_000) }]))
  await running.tick()
  return { ...running, shard, early: new EarlyCheckpoints(running.fileLog), checkpoint: vi.spyOn(running.fileLog, "checkpoint") }
}

it("a removed shard drops its batches, even while something refers to it", async () => {
  const { engine, fileLog, shard } = await withBatches(1)
  await run(engine.remove(shard.id))
  expect([shard.sizeBytes(), fileLog.tails.sizeBytes]).toEqual([0, 0])
})

it("batches are written after a while, although the log's file is not full", async () => {
  const { checkpoint, early, fileLog } = await withBatches(11)
  for (let tick = 1; tick < ticksBetweenCheckpoints; tick++) early.tick()
  expect(checkpoint).not.toHaveBeenCalled()
  early.tick()
  await checkpoint.mock.results[0].value
  expect(fileLog.tails.sizeBytes).toBe(0)
})

it("a few batches are written early only under memory pressure", async () => {
  const { checkpoint, early, fileLog, shard } = await withBatches(1)
  for (let tick = 0; tick < ticksBetweenCheckpoints; tick++) early.tick()
  expect(checkpoint).not.toHaveBeenCalled()
  emptyCaches()
  early.tick()
  await checkpoint.mock.results[0].value
  expect(fileLog.tails.sizeBytes).toBe(0)
  expect((await run(shard.read(0, { bytesMax: 1 }))).nextOffset).toBe(1)
})

it("the buffers of a checkpoint are freed under memory pressure", async () => {
  const { fileLog } = await withBatches(10)
  emptyCaches()
  await fileLog.checkpoint()
  expect(emptyCaches()).toBeGreaterThan(1_000_000)
  expect(emptyCaches()).toBeLessThan(100_000)
})
