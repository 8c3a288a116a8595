/**
 * A backup of the file engine lists its files, and removes those that it has kept, in steps.
 */
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { expect, it, onTestFinished, vi } from "vitest"
import { writeFully } from "../src/disk/Disk.js"
import { prepareCopy } from "../src/engines/file/backup/FileLogCopy.js"
import { Segment } from "../src/engines/file/segments/Segment.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { append, idOf, readAll, seeded, startBare } from "./Support.js"

const count = 300

/** Each shard has one record, in a segment that still grows. */
const prepared = async () => {
  const disk = new SimulatedDisk(seeded(1))
  const { close, fileLog, open } = await startBare(disk)
  onTestFinished(close)
  const shards = await Promise.all(Array.from({ length: count }, (_, at) => open(`t${at}`)))
  for (const shard of shards) await append(shard, [{ key: "k", value: "before" }])
  await fileLog.checkpoint("segments")
  return { copy: await prepareCopy(fileLog, {} as never), disk, fileLog, shards }
}

it("has the shards as they were at the capture, although they change between its steps", async () => {
  const { copy, fileLog, shards } = await prepared()
  const pauses: Array<() => void> = []
  let nowMs = 0
  const slowMachine = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => slowMachine.mockRestore())
  const pause = vi.spyOn(Steps.prototype, "pause").mockImplementationOnce(() => new Promise((resume) => pauses.push(resume)))
  onTestFinished(() => pause.mockRestore())
  const captured = copy.capture()
  await expect.poll(() => pauses.length).toBe(1)
  await append(shards[count - 1], [{ key: "k", value: "later" }])
  await fileLog.remove(idOf(`t${count - 2}`))
  await fileLog.checkpoint("segments")
  pauses[0]()

  const target = new SimulatedDisk(seeded(2))
  for (const folder of ["/data", "/data/wal", "/data/segments"]) target.makeDirectory(folder)
  for (const file of await captured) {
    const written = target.open(`/data/${file.path}`, "write")
    await writeFully(target, written, await file.read(0, file.sizeBytes), 0)
    target.close(written)
    expect(file.damage).toBeUndefined()
  }
  const sizes = [...(await captured)].filter(({ path }) => path.endsWith("-0-0.log")).map(({ sizeBytes }) => sizeBytes)
  expect([sizes.length, new Set(sizes).size]).toEqual([count, 1])
  await copy.release()
  const restored = await startBare(target)
  onTestFinished(restored.close)
  for (const at of [0, count - 2, count - 1])
    expect((await readAll(await restored.open(`t${at}`))).map(({ value }) => value)).toEqual(["before"])
})

it("makes the objects of the segments' files only when they are reached", async () => {
  const { copy } = await prepared()
  const files = await copy.capture()
  const names = vi.spyOn(Segment.prototype, "name", "get")
  onTestFinished(() => names.mockRestore())
  const [, first] = files
  expect([first.path, names.mock.calls.length]).toEqual(["segments/1-0-0.index", 1])
  await copy.release()
})

it("removes the files of the shards that were deleted meanwhile in several turns", async () => {
  const { copy, disk, fileLog, shards } = await prepared()
  const fileCount = () => disk.list("/data/segments").length
  await Promise.all(shards.map(({ id }) => fileLog.remove(id)))
  await fileLog.checkpoint()
  expect(fileCount()).toBe(2 * count)
  const released = copy.release()
  await new Promise(setImmediate)
  expect(fileCount()).toBeGreaterThan(count)
  await released
  expect([fileCount(), fileLog.isCopied]).toEqual([0, false])
})
