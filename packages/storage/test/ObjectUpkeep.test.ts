/** Retention, merging and compaction of the object engine. */
import type { ObjectStoreService } from "@effectmq/storage/ObjectStore"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { engineOver, faultyStore, keysOf } from "./ObjectSupport.js"
import { append, plainOptions, readAll, type Running, run, start } from "./Support.js"

const hourMs = 3_600_000

let store: ObjectStoreService
let running: Running
beforeEach(() => {
  store = faultyStore().inner
})
afterEach(() => {
  vi.useRealTimers()
  return running.close()
})

const segmentsOf = async (topic: string) => (await keysOf(store)).filter((key) => key.startsWith(`segments/default/${topic}/`))

it("goes on with other shards where one is damaged", async () => {
  running = await start(engineOver(store))
  const [damaged, sound] = [await running.open("damaged"), await running.open("sound")]
  await append(damaged, [{ key: "k", value: "v" }])
  await run(running.engine.clean)
  await run(store.deleteMany(await segmentsOf("damaged")))
  for (const shard of [damaged, sound]) await append(shard, [{ key: "k", value: "v" }])
  await expect(run(running.engine.clean)).rejects.toThrow("damaged")
  expect(await segmentsOf("sound")).toHaveLength(1)
  await run(sound.trim(1))
  await expect(run(running.engine.clean)).rejects.toThrow("damaged")
  expect(await segmentsOf("sound")).toEqual([])
})

it("keeps the records of a slow topic little longer than its retention", async () => {
  running = await start(engineOver(store))
  const shard = await running.open("a", { ...plainOptions, retentionMs: 17 * hourMs })
  let keptMax = 0
  for (let hour = 0; hour < 50; hour++) {
    vi.setSystemTime(Date.now() + hourMs)
    await append(shard, [{ key: "k", value: "v", timestampMs: Date.now() }])
    await run(running.engine.clean)
    keptMax = Math.max(keptMax, shard.endOffset() - shard.startOffset())
  }
  expect(keptMax).toBeLessThanOrEqual(22)
})

it("moves records out of the log while they are too young to be compacted, and compacts them later", async () => {
  running = await start(engineOver(store, { cleanIntervalMs: 1 }))
  const shard = await running.open("a", { ...plainOptions, cleanup: "compact", compactionLagMs: hourMs })
  for (const value of ["old", "new"]) await append(shard, [{ key: "k", value, timestampMs: Date.now() }])
  await run(running.engine.clean)
  expect(await segmentsOf("a")).toHaveLength(1)
  vi.setSystemTime(Date.now() + 2 * hourMs)
  await expect.poll(() => readAll(shard), { timeout: 10_000 }).toMatchObject([{ value: "new" }])
})
