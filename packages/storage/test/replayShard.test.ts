import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { expect, it, onTestFinished, vi } from "vitest"
import { replayRecords } from "../src/shards/replayShard.js"
import { append, run, start } from "./Support.js"

it("replays the records of one large batch over several turns, from the start of the shard on", async () => {
  const { close, open } = await start(MemoryEngine.layer())
  onTestFinished(close)
  const shard = await open("offsets")
  await append(
    shard,
    Array.from({ length: 5000 }, () => ({ key: "key", value: "v".repeat(60) }))
  )
  await run(shard.trim(3))
  let [nowMs, turn] = [0, 0]
  const slowMachine = vi.spyOn(performance, "now").mockImplementation(() => nowMs)
  onTestFinished(() => slowMachine.mockRestore())
  const recordsByTurn: Array<number> = []
  const visit = () => {
    nowMs++
    if (recordsByTurn[turn] === undefined) setImmediate(() => turn++)
    recordsByTurn[turn] = (recordsByTurn[turn] ?? 0) + 1
  }
  await run(replayRecords(shard, visit))
  expect([recordsByTurn.reduce((sum, count) => sum + count), Math.max(...recordsByTurn)]).toEqual([4997, 512])
})
