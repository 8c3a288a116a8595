/**
 * A group with very many shards changes its role without opening all of them before its next entry.
 */
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { run, start } from "@effectmq/testing/EngineHarness"
import { expect, it, onTestFinished } from "vitest"
import { ShardSet } from "../src/internal/ShardSet.js"

const count = 1000

const loaded = async () => {
  const { close, engine: memory } = await start(MemoryEngine.layer())
  onTestFinished(close)
  const opened: Array<string> = []
  const optionsByTopic = new Map<string, ShardOptions>()
  const open: ShardEngineService["open"] = (id, options) => {
    opened.push(id.topic)
    optionsByTopic.set(id.topic, options)
    return memory.open(id, options)
  }
  const set = new ShardSet([{ ...memory, open }], memory.name, run)
  const entryOf = (topic: string, options: ShardOptions) => [`${memory.name}/default/${topic}/0`, { born: 1, options }] as const
  await set.load([
    ...Array.from({ length: count }, (_, at) => entryOf(`t${at}`, { durability: "fsync", cleanup: "delete", retentionMs: 4000 })),
    entryOf("compacted", { durability: "fsync", cleanup: "compact" })
  ])
  opened.length = 0
  const retainedCount = () => [...optionsByTopic.values()].filter(({ retentionMs }) => retentionMs !== undefined).length
  return { set, opened, optionsByTopic, retainedCount }
}

it("opens only its compacted shards again when a follower loses or finds its primary", async () => {
  const { opened, optionsByTopic, retainedCount, set } = await loaded()
  for (const cleaning of ["following", "none", "following"] as const) await set.allow(cleaning)
  expect([opened, set.startRetention(), retainedCount()]).toEqual([["compacted", "compacted", "compacted"], undefined, 0])
  expect(optionsByTopic.get("t0")?.segmentMs).toBe(1000)
})

it("starts the retention of a new primary in steps, which a hold on compaction does not begin again", async () => {
  const { opened, retainedCount, set } = await loaded()
  await set.allow("all")
  expect(opened).toEqual(["compacted"])
  await set.startRetention()
  expect(retainedCount()).toBe(128)
  await set.allow("retention")
  for (let step = set.startRetention(); step !== undefined; step = set.startRetention()) await step
  expect([retainedCount(), opened.filter((topic) => topic !== "compacted").length]).toEqual([count, count])
})

it("stops all retention at once when the primary steps down, also if it has not started everywhere", async () => {
  const { retainedCount, set } = await loaded()
  await set.allow("all")
  await set.startRetention()
  await set.allow("none")
  expect([retainedCount(), set.startRetention()]).toEqual([0, undefined])
})
