import { execFileSync } from "node:child_process"
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync
} from "node:fs"
import { readFile } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import type { FileSystem } from "effect/FileSystem"
import { DiskError } from "@effectmq/storage/disk/Disk"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { afterEach, expect, it, onTestFinished, vi } from "vitest"
import { makeFolderDurably, renameDurably, syncFolder, syncFoldersOf, writeDurably } from "../src/backup/DurableNames.js"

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

const run = <E>(effect: Effect.Effect<void, E, FileSystem>) => Effect.runPromise(Effect.provide(effect, NodeFileSystem.layer))

const newFolder = () => {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), "effectmq-durable-")))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return { folder, file: join(folder, "export") }
}

it("syncs the names of new folders and of a new file, which only its owner can read", async () => {
  const { folder } = newFolder()
  const syncDirectory = vi.spyOn(NodeDisk.make, "syncDirectory")
  await run(Effect.andThen(makeFolderDurably(join(folder, "a/b")), writeDurably(join(folder, "a/b/export"), "new")))
  expect(syncDirectory.mock.calls.flat()).toEqual([folder, join(folder, "a"), join(folder, "a/b")])
  expect(statSync(join(folder, "a/b/export")).mode & 0o777).toBe(0o600)
})

it("an earlier file stays whole if the new content breaks off", async () => {
  const { file, folder } = newFolder()
  writeFileSync(file, "earlier")
  await expect(run(writeDurably(file, Stream.concat(Stream.make(Buffer.from("ne")), Stream.fail("cut"))))).rejects.toThrow("cut")
  expect([readFileSync(file, "utf8"), readdirSync(folder)]).toEqual(["earlier", ["export"]])
})

it("replaces the file behind a link, and keeps its mode", async () => {
  const { file, folder } = newFolder()
  writeFileSync(file, "earlier", { mode: 0o700 })
  symlinkSync(file, join(folder, "latest"))
  await run(writeDurably(join(folder, "latest"), "new"))
  expect([readFileSync(file, "utf8"), statSync(file).mode & 0o777]).toEqual(["new", 0o700])
})

it("writes into a pipe, and into a file that cannot be replaced", async () => {
  const { file, folder } = newFolder()
  execFileSync("mkfifo", [join(folder, "pipe")])
  const [piped] = await Promise.all([readFile(join(folder, "pipe"), "utf8"), run(writeDurably(join(folder, "pipe"), "new"))])
  writeFileSync(file, "earlier")
  vi.spyOn(NodeDisk.make, "rename").mockImplementation(() => {
    throw new DiskError("EIO", "cannot rename", { code: "EBUSY" })
  })
  await run(writeDurably(file, "new"))
  expect([piped, readFileSync(file, "utf8"), readdirSync(folder)]).toEqual(["new", "new", ["export", "pipe"]])
  // If a pipe was the last file that Node has looked at, it stops resolving symbolic links, and the next test file loads modules twice.
  unlinkSync(join(folder, "pipe"))
})
