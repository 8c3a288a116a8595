/** What is over once somebody makes room or closes files is told as that: the logs wait for it and do not fence themselves. */
import { execFileSync } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it } from "vitest"
import { openFilesMax } from "../src/disk/OpenFiles.js"
import { SqliteError } from "../src/sqlite/SqliteError.js"

it("too many open files", () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-files-"))
  const program = `
    import { make } from ${JSON.stringify(new URL("../dist/disk/NodeDisk.js", import.meta.url))}
    import { openFilesMax } from ${JSON.stringify(new URL("../dist/disk/OpenFiles.js", import.meta.url))}
    const open = []
    try {
      for (;;) open.push(make.open(${JSON.stringify(join(folder, "f"))}, "write"))
    } catch (error) {
      for (const file of open) make.close(file)
      console.log(error.code, openFilesMax())
    }`
  try {
    const answer = execFileSync("sh", ["-c", 'ulimit -n 400; exec node --input-type=module -e "$0"', program], {
      encoding: "utf8"
    })
    expect(answer).toBe("ENOSPC 400\n")
  } finally {
    rmSync(folder, { recursive: true })
  }
})

it("a quota, which SQLite takes for a broken device", () => {
  const codeOf = (errcode: number, hasRoom: boolean) =>
    (SqliteError.from(Object.assign(new Error("disk I/O error"), { errcode }), () => hasRoom) as SqliteError).code
  const [write, fsync] = [778, 1034]
  expect([codeOf(write, false), codeOf(write, true), codeOf(fsync, false)]).toEqual([
    "SQLITE_FULL",
    "SQLITE_IOERR",
    "SQLITE_IOERR"
  ])
})

it("a system that does not say how many files may be open", () => {
  expect(openFilesMax("/nowhere")).toBeUndefined()
})
