/** What readers of a backlog request from the store, if the cache cannot hold a block for each of them. */
import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { expect, it, vi } from "vitest"
import { ObjectWorld } from "./ObjectWorld.js"
import { append, run } from "./Support.js"

const mebibyte = 1024 * 1024
const [shardCount, batchCount, batchBytes] = [4, 30, 400_000]

it.each([
  { bytesMax: 450_000, factorMax: 1.6 },
  { bytesMax: 300_000, factorMax: 2.2 }
])("reads of $bytesMax bytes do not load their whole block each time", async ({ bytesMax, factorMax }) => {
  const objects = new ObjectWorld()
  await objects.world.run(async () => {
    const budget = new Budget()
    const sizes = { segmentBytes: 64 * mebibyte, mergeBytes: 128 * mebibyte, cacheBytes: 128 * mebibyte, mergeRunsMax: 64 }
    const node = await objects.start({ ...sizes, budget })
    const shards = await node.run(() => Promise.all(Array.from({ length: shardCount }, (_, index) => node.open(`t${index}`))))
    await node.run(async () => {
      const record = () => ({ key: "k", value: "v".repeat(batchBytes), timestampMs: Date.now() })
      for (let round = 0; round < batchCount; round++) await Promise.all(shards.map((shard) => append(shard, [record()])))
    })
    await objects.world.sleep(5000)
    budget.update({ workingBytes: 24 * mebibyte })
    emptyCaches()

    const get = vi.spyOn(objects.inner, "get")
    await node.run(async () => {
      for (let offset = 0; offset < batchCount; offset++) {
        for (const shard of shards) {
          const { batches, nextOffset } = await run(shard.read(offset, { bytesMax }))
          expect([batches.map((batch) => batchBaseOffset(batch)), nextOffset]).toEqual([[offset], offset + 1])
        }
      }
    })
    const requestedBytes = get.mock.calls.reduce((sum, [, range]) => sum + (range?.end ?? 0) - (range?.start ?? 0), 0)
    const factor = requestedBytes / (shardCount * batchCount * batchBytes)
    expect(factor).toBeGreaterThan(1)
    expect(factor).toBeLessThan(factorMax)
  })
})
