/**
 * How storage copes with the file rules of Windows. test/peers/platforms runs the broker under Wine.
 */
import fs from "node:fs"
import { syncBuiltinESMExports } from "node:module"
import { tmpdir } from "node:os"
import { setImmediate as nextTurn } from "node:timers/promises"
import { readWhole, replaceWhole } from "@effectmq/storage/disk/Disk"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it, onTestFinished, vi } from "vitest"
import { retryWhileBusy } from "../src/disk/systemFiles.js"

const errorOf = (code: string) => Object.assign(new Error(code), { code })

it("a directory that cannot be synced is accepted, and an error of the device is not", async () => {
  let code = "EPERM"
  const fsync = vi.spyOn(fs, "fsync").mockImplementation((_, done) => done(errorOf(code)))
  syncBuiltinESMExports()
  onTestFinished(() => {
    fsync.mockRestore()
    syncBuiltinESMExports()
  })
  await NodeDisk.make.syncDirectory(tmpdir())
  code = "EIO"
  await expect(NodeDisk.make.syncDirectory(tmpdir())).rejects.toMatchObject({ code: "EIO" })
})

it.each([
  ["EBUSY", 3],
  ["ENOENT", 1]
])("a change that keeps failing with %s is tried %i times", (code, times) => {
  const change = vi.fn(() => {
    throw errorOf(code)
  })
  expect(() => retryWhileBusy(change, [0, 0])).toThrow(code)
  expect(change).toHaveBeenCalledTimes(times)
})

it("a file is replaced only after its reader has closed it", async () => {
  const disk = new SimulatedDisk(() => 0)
  await replaceWhole(disk, "/data/file", "old")
  const [rename, close] = [vi.spyOn(disk, "rename"), vi.spyOn(disk, "close")]
  vi.spyOn(disk, "read").mockImplementationOnce(async (...values) => {
    while (close.mock.calls.length === 0) await nextTurn()
    expect(rename).not.toHaveBeenCalled()
    return disk.readNow(...values)
  })
  const [before] = await Promise.all([readWhole(disk, "/data/file"), replaceWhole(disk, "/data/file", "new")])
  expect([before, disk.content("/data/file")].map(String)).toEqual(["old", "new"])
})
