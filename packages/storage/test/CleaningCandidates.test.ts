/**
 * The rounds of retention look only at shards that have changed or will soon be due, and miss none of those.
 */
import { batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { expect, it, onTestFinished, vi } from "vitest"
import type { ShardOptions } from "../src/Shard.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { withoutCompaction } from "../src/topics/TopicShard.js"
import { append, run, seeded, startBare } from "./Support.js"

const intervalMs = 30_000
const hourMs = 3_600_000
const kept: ShardOptions = { durability: "fsync", cleanup: "delete", retentionMs: 24 * hourMs }

/** Twenty shards with one record each, after the first round, which is a full one. */
const idle = async (options = kept) => {
  const { close, engine, fileLog, open } = await startBare(new SimulatedDisk(seeded(1)))
  onTestFinished(close)
  const clock = { nowMs: 2_000_000 }
  vi.spyOn(fileLog.hooks, "now").mockImplementation(() => clock.nowMs)
  vi.spyOn(fileLog.writeBehind.options, "now").mockImplementation(() => clock.nowMs)
  vi.spyOn(fileLog.compaction.options, "now").mockImplementation(() => clock.nowMs)
  const shards = await Promise.all(Array.from({ length: 20 }, (_, at) => open(`t${at}`, options)))
  for (const shard of shards) await append(shard, [{ key: "k", value: "v", timestampMs: clock.nowMs }])
  /** Returns the number of shards that the round has looked at. */
  const round = async (afterMs = intervalMs) => {
    clock.nowMs += afterMs
    const looked = fileLog.candidates.beginRound(intervalMs)
    await fileLog.clean("due", looked)
    return looked.length
  }
  const rounds = async (count: number) => {
    const counts: Array<number> = []
    while (counts.length < count) counts.push(await round())
    return counts
  }
  expect(await round()).toBe(20)
  return { engine, fileLog, open, round, rounds, shards }
}

it("looks at idle shards only in every tenth round, also after the clock was set back", async () => {
  const { round, rounds } = await idle()
  expect(await rounds(10)).toEqual([0, 0, 0, 0, 0, 0, 0, 0, 0, 20])
  expect(await round(-hourMs)).toBe(0)
  expect(await rounds(9)).toEqual([0, 0, 0, 0, 0, 0, 0, 0, 20])
})

it("applies retention by time in the first round after it is due", async () => {
  for (const dueRounds of [4, 10, 11, 14]) {
    const { round, rounds, shards } = await idle({ ...kept, retentionMs: (dueRounds + 0.5) * intervalMs })
    await rounds(dueRounds - 1)
    expect(shards[0].startOffset()).toBe(0)
    await round()
    expect(shards.map((shard) => shard.startOffset())).toEqual(shards.map(() => 1))
  }
})

it("applies retention in the first round after the clock has jumped forward", async () => {
  const { round, shards } = await idle()
  expect(await round(25 * hourMs)).toBe(20)
  expect(shards[0].startOffset()).toBe(1)
})

it("looks at a shard whose options have changed, and at one that has grown", async () => {
  const { open, round, shards } = await idle({ ...kept, retentionBytes: 1000 })
  await open("t0", { ...kept, retentionMs: 1 })
  await append(shards[1], [{ key: "k", value: "v".repeat(1000), timestampMs: 2_000_000 }])
  expect(await round()).toBe(2)
  expect(shards.slice(0, 3).map((shard) => shard.startOffset())).toEqual([1, 1, 0])
})

it("seals a segment by its age if a checkpoint has begun it since the last round", async () => {
  const { fileLog, round, rounds } = await idle({ ...kept, segmentMs: 1.5 * intervalMs })
  const sealed = () => [...fileLog.shardsByNumber.values()].filter(({ segments }) => segments[0].sealed)
  await fileLog.checkpoint("segments")
  await round()
  expect(sealed()).toHaveLength(0)
  await round()
  expect(sealed()).toHaveLength(20)
  expect(await rounds(2)).toEqual([20, 0])
})

it("does not keep looking at a shard that retention has cut down to its size", async () => {
  const { round, rounds, shards } = await idle({ ...kept, retentionBytes: 1000 })
  await append(shards[0], [{ key: "k", value: "v".repeat(1000), timestampMs: 2_000_000 }])
  await round()
  expect(shards[0].startOffset()).toBe(1)
  expect(await rounds(2)).toEqual([1, 0])
})

it("looks at compacted shards only when a roll, a pass or the end of a tombstone is near", async () => {
  const { round, rounds, shards } = await idle({
    durability: "fsync",
    cleanup: "compact",
    segmentMs: 25.5 * intervalMs,
    tombstoneRetentionMs: 30.5 * intervalMs
  })
  const recordCount = async () => {
    const { batches } = await run(shards[0].read(0, { bytesMax: 100_000 }))
    return batches.reduce((count, batch) => count + batchRecordCount(batch), 0)
  }
  await append(shards[0], [{ key: "k", value: undefined, timestampMs: 2_000_000 }])
  expect(await rounds(3)).toEqual([1, 0, 0])
  await rounds(21)
  expect(await recordCount()).toBe(2)
  await round()
  expect(await recordCount()).toBe(1)
  expect(await rounds(3)).toEqual([20, 0, 0])
  await rounds(27)
  expect(await recordCount()).toBe(1)
  await round()
  expect(await recordCount()).toBe(0)
})

it("compacts a shard in the next round after its segment was sealed for another reason", async () => {
  const { fileLog, round, rounds, shards } = await idle({ durability: "fsync", cleanup: "compact" })
  await append(shards[0], [{ key: "k", value: "w" }])
  await fileLog.checkpoint("segments")
  expect(await rounds(2)).toEqual([20, 0])
  const [first] = fileLog.shardsByNumber.values()
  await fileLog.seal(first.segments[0])
  expect([await round(), first.cleanEnd]).toEqual([1, 2])
})

it("does not keep looking at a dirty shard while its compaction is paused", async () => {
  const compacted: ShardOptions = { durability: "fsync", cleanup: "compact" }
  const { fileLog, open, round, rounds } = await idle({ ...compacted, ...withoutCompaction })
  await fileLog.checkpoint("segments")
  const [first] = fileLog.shardsByNumber.values()
  await fileLog.seal(first.segments[0])
  expect(await rounds(2)).toEqual([20, 0])
  await open("t0", compacted)
  expect([await round(), first.cleanEnd]).toEqual([1, 1])
})

it("does not keep a removed shard", async () => {
  const { engine, round, shards } = await idle()
  await append(shards[0], [{ key: "k", value: "v" }])
  await run(engine.remove(shards[0].id))
  expect(await round()).toBe(0)
})
