/**
 * The index of a growing segment is not synced at every checkpoint, so a power loss can bring back what an earlier run wrote there.
 */
import type { DiskFile } from "@effectmq/storage/disk/Disk"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it } from "vitest"
import { append, plainOptions, readAll, run, startBare } from "./Support.js"

const unsynced = { ...plainOptions, durability: "os" } as const
/** A power loss takes all that was not synced. */
const losesAll = () => 0.1

/** The machine stops once a segment is synced, and the system has written its index back by itself. */
class StoppingDisk extends SimulatedDisk {
  isArmed = false

  override async sync(file: DiskFile): Promise<void> {
    await super.sync(file)
    if (!this.isArmed || !file.path.endsWith(".log")) return
    await super.sync(this.open(file.path.replace(/log$/, "index"), "write"))
    this.crash()
  }
}

it("an index entry for records that a power loss took is not used for the records that replace them", async () => {
  const disk = new StoppingDisk(losesAll)
  const first = await startBare(disk)
  const shard = await first.open("a", unsynced)
  await append(shard, [{ key: "k", value: "kept" }])
  await run(first.engine.clean)
  await append(shard, [{ key: "k", value: "lost" }])
  disk.isArmed = true
  await first.fileLog.checkpoint()
  await first.close()

  const restarted = disk.restarted("lost")
  const second = await startBare(restarted)
  const value = "a longer record".repeat(10)
  expect(await append(await second.open("a", unsynced), [{ key: "k", value }])).toBe(1)
  await run(second.engine.clean)

  const third = await startBare(restarted.restarted("lost"))
  expect((await readAll(await third.open("a", unsynced))).map((record) => record.value)).toEqual(["kept", value])
  await Promise.all([second.close(), third.close()])
})
