/**
 * The journal of settled offsets with very many lanes that were not opened since a crash.
 */
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import { StorageError } from "@effectmq/storage/StorageError"
import { plainOptions, run, start } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { SettledJournal } from "../src/storage/SettledJournal.js"
import { decodeHead, encodeHead, runningKey } from "../src/storage/SettledRecords.js"
import type { ShardLane } from "../src/storage/ShardLane.js"
import { systemTime } from "@effectmq/runtime/clock/Time"

const count = 5000

const crashed = async (time = systemTime) => {
  const { close, engine } = await start(MemoryEngine.layer())
  onTestFinished(close)
  const open = (topic: string) => run(engine.open({ tenant: "default", topic, partition: 0 }, plainOptions))
  const [shard, barrier] = [await open("settled"), await open("barrier")]
  const builder = new RecordBatchBuilder()
  builder.append(0, runningKey, Buffer.of(1))
  for (let at = 0; at < count; at++)
    builder.append(0, `lane-${at}`, encodeHead({ lowest: at, givenOut: at, countedTo: at, bytes: 0, failures: [] }))
  await new Promise((resolve) => shard.append(builder.finish(), resolve))
  const journal = await run(SettledJournal.open(shard, barrier, time, Effect.runFork))

  /** The latest value of each key, and the number of records in each batch that the journal has written. */
  const stored = async () => {
    const valuesByKey = new Map<string, Buffer>()
    const batchSizes: Array<number> = []
    const read = (batch: Uint8Array) => {
      let size = 0
      forEachRecord(batch, ({ bytes, keyEnd, keyStart, value }) => {
        const key = bytes.toString("utf8", keyStart, keyEnd)
        if (value === undefined) valuesByKey.delete(key)
        else valuesByKey.set(key, Buffer.from(value))
        size++
      })
      batchSizes.push(size)
    }
    await run(replayShard(shard, 0, read))
    return { batchSizes: batchSizes.slice(1), valuesByKey }
  }
  return { journal, shard, stored }
}

it("marks all unopened lanes as given out at a close, in small batches", async () => {
  const { journal, stored } = await crashed()
  await run(journal.close)
  const { batchSizes, valuesByKey } = await stored()
  expect(batchSizes).toEqual([2000, 2000, 1001])
  expect(valuesByKey.has(runningKey)).toBe(false)
  const heads = Array.from(valuesByKey.values(), decodeHead)
  expect(heads.filter(({ givenOut, lowest }, at) => lowest === at && givenOut > count).length).toBe(count)
})

it("still counts as crashed if the close fails midway", async () => {
  const { journal, shard, stored } = await crashed()
  const append = shard.append.bind(shard)
  vi.spyOn(shard, "append")
    .mockImplementationOnce(append)
    .mockImplementationOnce((_, done) => {
      done(new StorageError({ reason: "closed", message: "closed" }), -1)
      return -1
    })
  await expect(run(journal.close)).rejects.toThrow()
  expect((await stored()).valuesByKey.has(runningKey)).toBe(true)
})

it("still counts as crashed if a lane opens during the close and has not written its head", async () => {
  const { journal, shard, stored } = await crashed({ ...systemTime, afterTick: () => {}, after: () => () => {} })
  const append = shard.append.bind(shard)
  vi.spyOn(shard, "append").mockImplementationOnce((...given) => {
    journal.adopt({ name: `lane-${count - 1}`, givenOutOffset: count } as ShardLane)
    return append(...given)
  })
  await run(journal.close)
  expect((await stored()).valuesByKey.has(runningKey)).toBe(true)
})

it("clears the lanes whose shards are gone in small batches", async () => {
  const { journal, stored } = await crashed()
  journal.markFound("lane-7")
  await run(journal.clear())
  const { batchSizes, valuesByKey } = await stored()
  expect([batchSizes, [...valuesByKey.keys()]]).toEqual([
    [2000, 2000, 999],
    [runningKey, "lane-7"]
  ])
})
