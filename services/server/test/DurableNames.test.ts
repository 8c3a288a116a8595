import { DiskError } from "@effectmq/storage/disk/Disk"
import * as NodeDisk from "@effectmq/storage/NodeDisk"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import { renameDurably, syncFolder, syncFoldersOf } from "../src/DurableNames.js"

afterEach(() => vi.restoreAllMocks())

it("syncs each folder of the files once, and the parent after a rename", async () => {
  const calls: Array<string> = []
  vi.spyOn(NodeDisk.make, "syncDirectory").mockImplementation(async (path) => void calls.push(path))
  vi.spyOn(NodeDisk.make, "rename").mockImplementation(() => void calls.push("rename"))
  await Effect.runPromise(syncFoldersOf("/backups/draft", ["shards/wal/1", "shards/wal/2", "backup.json"]))
  await Effect.runPromise(renameDurably("/backups/draft", "/backups/monday"))
  expect(calls).toEqual(["/backups/draft", "/backups/draft/shards/wal", "/backups/draft/shards", "rename", "/backups"])
})

it.each([
  ["EINVAL", true],
  ["EACCES", true],
  ["EIO", false]
])("accepts a folder that cannot be synced, but not a failing device: %s", async (code, isAccepted) => {
  vi.spyOn(NodeDisk.make, "syncDirectory").mockRejectedValue(new DiskError("EIO", "cannot sync", { code }))
  expect(await Effect.runPromise(Effect.isSuccess(syncFolder("/backups")))).toBe(isAccepted)
})
