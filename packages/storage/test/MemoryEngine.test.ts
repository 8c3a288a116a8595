import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as Effect from "effect/Effect"
import { afterEach, expect, it } from "vitest"
import { suite } from "@effectmq/testing/EngineSuite"
import { append, plainOptions, type Running, start } from "./Support.js"

suite("memory engine", () => ({
  layer: MemoryEngine.layer({ batchBytesMax: 4096, tombstoneRetentionMs: 0 }),
  survives: false
}))

let running: Running | undefined
afterEach(async () => running?.close())

it("refuses at its bound what retention does not make room for", async () => {
  running = await start(MemoryEngine.layer({ bytesMax: 20_000 }))
  const kept = await running.open("kept")
  const value = "x".repeat(900)
  for (let index = 0; index < 10; index++) await append(kept, [{ key: "k", value }])
  const cut = await running.open("cut", { ...plainOptions, retentionMs: 1 })
  for (let index = 0; index < 30; index++) await append(cut, [{ key: "k", value }])
  expect(cut.startOffset()).toBeGreaterThan(0)
  expect(kept.startOffset()).toBe(0)
  for (;;) {
    const refused = await append(kept, [{ key: "k", value }]).then(
      () => undefined,
      (error) => error
    )
    if (refused === undefined) continue
    expect(refused).toMatchObject({ reason: "full", isDeviceFault: true })
    break
  }
  expect(kept.sizeBytes() + cut.sizeBytes()).toBeLessThanOrEqual(20_000)
})

it("leaves room for another tenant when one has written until it was refused", async () => {
  running = await start(MemoryEngine.layer({ bytesMax: 100_000 }))
  const { engine } = running
  const open = (tenant: string) => Effect.runPromise(engine.open({ tenant, topic: "t", partition: 0 }, plainOptions))
  const [first, second] = [await open("first"), await open("second")]
  const records = [{ key: "k", value: "x".repeat(900) }]
  const fill = async (): Promise<unknown> => append(first, records).then(fill, (error) => error)
  expect(await fill()).toMatchObject({ reason: "full", message: expect.stringContaining("tenant first holds its share") })
  for (let index = 0; index < 10; index++) await append(second, records)
  await Effect.runPromise(first.trim(first.committedOffset()))
  await append(first, records)
})

it("counts the memory of each batch, and frees it with a trim, a compaction and a removal", async () => {
  running = await start(MemoryEngine.layer({ bytesMax: 20_000 }))
  const { engine } = running
  const shard = await running.open("t", { ...plainOptions, cleanup: "compact" })
  /** Returns the number of batches that were appended. */
  const fill = (target = shard, count = 0): Promise<number> =>
    append(target, [{ key: "k", value: "v" }]).then(
      () => fill(target, count + 1),
      () => count
    )
  const fitting = await fill()
  const batchBytes = shard.sizeBytes() / fitting + 120
  // A single tenant may fill seven eighths of the engine.
  expect(fitting).toBe(Math.floor(((20_000 - batchBytes) * 7) / 8 / batchBytes) + 1)
  await Effect.runPromise(shard.trim(shard.committedOffset()))
  expect(await fill()).toBe(fitting)
  await Effect.runPromise(engine.clean)
  expect(await fill()).toBe(fitting - 1)
  await Effect.runPromise(engine.remove(shard.id))
  expect(await fill(await running.open("next"))).toBe(fitting)
})
