/**
 * The recovery of the file engine visits its shards in steps.
 */
import { expect, it, onTestFinished, vi } from "vitest"
import { FileShard } from "../src/engines/file/FileShard.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { seeded, startBare } from "./Support.js"

it("lets the event loop turn while it ends the replay of many shards", async () => {
  const disk = new SimulatedDisk(seeded(1))
  const first = await startBare(disk)
  await Promise.all(Array.from({ length: 100 }, (_, at) => first.open(`t${at}`)))
  await first.close()
  let [nowMs, hasTurned] = [0, false]
  const turnsSeen: Array<boolean> = []
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  vi.spyOn(FileShard.prototype, "replayed").mockImplementation(() => {
    if (turnsSeen.push(hasTurned) === 1) setImmediate(() => (hasTurned = true))
  })
  onTestFinished((await startBare(disk)).close)
  expect([turnsSeen.length, turnsSeen.at(-1)]).toEqual([100, true])
})

it("refuses a log that creates two shards of one name", async () => {
  const disk = new SimulatedDisk(seeded(1))
  const first = await startBare(disk)
  await first.open("t")
  first.fileLog.shardsByName.clear()
  await first.open("t")
  await first.close()
  await expect(startBare(disk)).rejects.toMatchObject({ reason: "corrupt", message: expect.stringContaining("no fitting name") })
})
