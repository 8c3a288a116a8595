import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { DiskError } from "@effectmq/storage/disk/Disk"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it } from "vitest"
import { frameHeaderSizeBytes } from "../src/engines/file/wal/WalFrame.js"
import { append, fileLayer, idOf, plainOptions, seeded, start, startBare } from "./Support.js"

it("writes a backlog of small batches in several turns, in order", async () => {
  const running = await start(fileLayer(new SimulatedDisk(seeded(1)), { walFileBytes: 4 << 20, groupBytesMax: 2 << 20 }))
  const shard = await running.open("a", { ...plainOptions, durability: "os" })
  const builder = new RecordBatchBuilder()
  const count = 20_000
  const offsets: Array<number> = []
  /** Answers that came without a return to the event loop between them. */
  const stretches: Array<number> = []
  let stretch = 0
  await new Promise<void>((resolve) => {
    for (let index = 0; index < count; index++) {
      builder.append(1, undefined, Buffer.from("x"))
      shard.append(builder.finish(), (_, offset) => {
        if (stretch++ === 0)
          queueMicrotask(() => {
            stretches.push(stretch)
            stretch = 0
          })
        if (offsets.push(offset) === count) resolve()
      })
    }
  })
  await running.close()
  expect(offsets.every((offset, index) => offset === index)).toBe(true)
  expect(Math.max(...stretches)).toBe(8192)
})

const records = [{ key: "k", value: "v" }]

/** The next write of the log finds no space. */
const almostFull = async (hasSegment = true) => {
  const disk = new SimulatedDisk(seeded(1))
  const { close, fileLog, open } = await startBare(disk)
  const shard = await open("a")
  await append(shard, records)
  if (hasSegment) await fileLog.checkpoint()
  const write = disk.write.bind(disk)
  disk.write = (file, buffer, position) => {
    // A mark is no entry, and its failure is ignored.
    if (buffer.length === frameHeaderSizeBytes) return write(file, buffer, position)
    disk.write = write
    return Promise.reject(new DiskError("ENOSPC", "no space"))
  }
  return { close, disk, fileLog, shard }
}

it.each(["succeeds", "fails"])("stays fenced if it is fenced while it takes back a write, and that %s", async (outcome) => {
  const { close, fileLog, shard } = await almostFull()
  const { files } = fileLog
  const undoWrite = files.undoWrite.bind(files)
  files.undoWrite = () => {
    fileLog.wal.fence(new Error("a segment could not be synced"))
    return outcome === "fails" ? Promise.reject(new DiskError("EIO", "broken")) : undoWrite()
  }
  await expect(append(shard, records)).rejects.toMatchObject({ reason: "fenced" })
  await fileLog.resume()
  expect(fileLog.wal.error?.reason).toBe("fenced")
  await close()
})

it.each([true, false])(
  "saves a removal before it closes while full, and then leaves the disk alone (segment: %s)",
  async (hasSegment) => {
    const { close, disk, fileLog, shard } = await almostFull(hasSegment)
    await expect(append(shard, records)).rejects.toMatchObject({ reason: "full" })
    void fileLog.remove(idOf("a"))
    await close()
    const { calls } = disk
    await fileLog.tick()
    await fileLog.checkpoint()
    expect([disk.calls, disk.openFiles, fileLog.wal.error?.reason]).toEqual([calls, 0, "closed"])
    const restarted = await startBare(disk.restarted("lost"))
    expect(restarted.fileLog.shardsByName.size).toBe(0)
    await restarted.close()
  }
)
