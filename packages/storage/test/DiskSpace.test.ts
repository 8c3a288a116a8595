/**
 * The size of a directory is the space that its files take.
 */
import { randomBytes } from "node:crypto"
import { linkSync, lstatSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs"
import { open } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { directoryBytes } from "../src/disk/DiskSpace.js"

it("counts nested files, counts a hard link once, and follows no symbolic link", async () => {
  const root = mkdtempSync(join(tmpdir(), "effectmq-size-"))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const [folder, segment, loop] = ["shard", "shard/segment", "loop"].map((name) => join(root, name))
  mkdirSync(folder)
  const file = await open(segment, "w")
  await file.writeFile(randomBytes(2 ** 20))
  await file.sync()
  await file.close()
  linkSync(segment, join(root, "link"))
  symlinkSync(root, loop)
  const expected = [folder, segment, loop].reduce((sum, path) => sum + 512 * lstatSync(path).blocks, 0)
  let entryCount = 0
  expect(await Effect.runPromise(directoryBytes(root, () => entryCount++))).toBe(expected)
  expect(entryCount).toBe(4)
  expect(await Effect.runPromise(directoryBytes(join(root, "absent")))).toBeUndefined()
})
