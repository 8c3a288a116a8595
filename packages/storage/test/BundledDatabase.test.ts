import { expect, it, onTestFinished } from "vitest"
import { openAdapted } from "../src/sqlite/internal/BundledDatabase.js"

it("a prebuilt library runs statements as the SQLite driver expects of better-sqlite3", () => {
  const database = openAdapted(":memory:")
  onTestFinished(() => void database.close())
  expect(database.prepare("CREATE TABLE t (n INTEGER, b BLOB NOT NULL)").all()).toEqual([])
  expect(database.prepare("INSERT INTO t VALUES (?, ?)").all(2 ** 40, Buffer.alloc(0))).toEqual([])
  const select = database.prepare("SELECT n, length(b) AS size FROM t")
  select.raw(true)
  expect(select.all()).toEqual([[2 ** 40, 0]])
  select.raw(false)
  expect(select.all()).toEqual([{ n: 2 ** 40, size: 0 }])
  select.safeIntegers(true)
  expect(select.all()).toEqual([{ n: 2n ** 40n, size: 0n }])
})
