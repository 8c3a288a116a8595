/**
 * A group with very many shards changes its role without opening all of them before its next entry, and is copied and cleared in steps.
 */
import { entryOperations } from "@effectmq/schemas/journal/JournalEntry"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { run, start } from "@effectmq/testing/engines/EngineHarness"
import { expect, it, onTestFinished, vi } from "vitest"
import { copyPieces } from "../src/owner/copyPieces.js"
import { hasRecordsOutside } from "../src/replica/prepareCopy.js"
import { ShardSet } from "../src/replica/ShardSet.js"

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
  for (const cleaning of ["following", "none", "following"] as const) await set.cleaning.allow(cleaning)
  expect([opened, set.cleaning.startRetention(), retainedCount()]).toEqual([
    ["compacted", "compacted", "compacted"],
    undefined,
    0
  ])
  expect(optionsByTopic.get("t0")?.segmentMs).toBe(1000)
})

it("starts the retention of a new primary in steps, which a hold on compaction does not begin again", async () => {
  const { opened, retainedCount, set } = await loaded()
  await set.cleaning.allow("all")
  expect(opened).toEqual(["compacted"])
  await set.cleaning.startRetention()
  expect(retainedCount()).toBe(128)
  await set.cleaning.allow("retention")
  for (let step = set.cleaning.startRetention(); step !== undefined; step = set.cleaning.startRetention()) await step
  expect([retainedCount(), opened.filter((topic) => topic !== "compacted").length]).toEqual([count, count])
})

it("stops all retention at once when the primary steps down, also if it has not started everywhere", async () => {
  const { retainedCount, set } = await loaded()
  await set.cleaning.allow("all")
  await set.cleaning.startRetention()
  await set.cleaning.allow("none")
  expect([retainedCount(), set.cleaning.startRetention()]).toEqual([0, undefined])
})

const withTrimmedShards = (shardCount: number) => {
  const set = new ShardSet([], "", run)
  const shard = { startOffset: () => 5, committedOffset: () => 9, sizeBytes: () => 100_000 } as never
  const options: ShardOptions = { durability: "fsync", cleanup: "delete" }
  for (let at = 0; at < shardCount; at++) set.held.set(`file/default/t/${at}`, { born: 1, options, shard })
  return { set, states: [...set.held].map(([key, { born }]) => ({ key, born, options, end: 9 })) }
}

/** Whether the event loop has turned before the work has ended. */
const pauses = async (work: () => Promise<unknown>): Promise<boolean> => {
  let hasTurned = false
  setImmediate(() => (hasTurned = true))
  await work()
  return hasTurned
}

it("sends the trims for a replica that lacks no record in several pieces", async () => {
  const { set, states } = withTrimmedShards(10_000)
  const ends = states.map(({ end }) => end)
  const keysByPiece: Array<Array<string>> = []
  for await (const piece of copyPieces(set, states, ends, run, () => {}))
    keysByPiece.push(entryOperations(piece).map(({ key }) => key))
  expect(keysByPiece.map(({ length }) => length)).toEqual([4096, 4096, 1808])
  expect(keysByPiece.flat()).toEqual([...set.held.keys()])
})

it("finds out in steps whether a copy would remove records", async () => {
  const { set, states } = withTrimmedShards(100)
  const reborn = [{ ...states[0], born: 2 }, ...states.slice(1)]
  const answers = await Promise.all([states, states.slice(1), reborn].map((wanted) => hasRecordsOutside(set, wanted)))
  expect(answers).toEqual([false, true, true])
  let nowMs = 0
  const slowMachine = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => slowMachine.mockRestore())
  expect(await pauses(() => hasRecordsOutside(set, states))).toBe(true)
})

it("reads the states of its shards in steps, and names each shard once although they change meanwhile", async () => {
  const { set, states } = withTrimmedShards(100)
  let nowMs = 0
  const slowMachine = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => slowMachine.mockRestore())
  const reading = set.states()
  const [[firstKey, first], [lastKey]] = [[...set.held][0], [...set.held][99]]
  for (const key of [firstKey, lastKey]) set.held.delete(key)
  set.held.set(firstKey, { ...first, born: 2 })
  expect(await pauses(() => reading)).toBe(true)
  expect(await reading).toEqual(states.slice(0, -1))
})

it("lets the event loop turn while it removes shards that need no I/O", async () => {
  const { set } = await loaded()
  expect([await pauses(() => set.clear()), set.held.size]).toEqual([true, 0])
})
