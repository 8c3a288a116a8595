import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { SqlClient } from "effect/sql/SqlClient"
import * as SqliteClient from "../src/sqlite/SqliteClient.js"
import { sqliteCodeOf } from "../src/sqlite/SqliteError.js"

const newFilename = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "effectmq-sqlite-"))),
  (directory) => Effect.sync(() => rmSync(directory, { recursive: true }))
).pipe(Effect.map((directory) => join(directory, "test.sqlite")))

const open = (filename: string) => Effect.map(Layer.build(SqliteClient.layer({ filename })), Context.get(SqlClient))
const openNew = Effect.flatMap(newFilename, open)
const codeOf = <A, E, R>(statement: Effect.Effect<A, E, R>) => Effect.map(Effect.flip(statement), sqliteCodeOf)

it.effect("flushes the drive's cache, waits for no lock, and leaves the journal mode to its caller", () =>
  Effect.gen(function* () {
    const sql = yield* openNew
    expect(yield* sql`PRAGMA fullfsync`.values).toEqual([[1]])
    expect(yield* sql`PRAGMA busy_timeout`.values).toEqual([[0]])
    expect(yield* sql`PRAGMA journal_mode`.values).toEqual([["delete"]])
  })
)

it.effect("keeps safe integers and blobs, also empty ones and parts of a buffer", () =>
  Effect.gen(function* () {
    const sql = yield* openNew
    yield* sql`CREATE TABLE kept (number INTEGER NOT NULL, content BLOB NOT NULL) STRICT`
    const rows = [
      [Number.MAX_SAFE_INTEGER, new Uint8Array(0)],
      [2 ** 32, Uint8Array.of(1, 2, 0, 255, 5).subarray(1, 4)]
    ]
    for (const row of rows) yield* sql.unsafe("INSERT INTO kept VALUES (?, ?)", row)
    expect(yield* sql`SELECT * FROM kept`.values).toEqual(rows)
  })
)

it.effect("takes an integer that JavaScript cannot hold for damage", () =>
  Effect.gen(function* () {
    const sql = yield* openNew
    expect(yield* codeOf(sql`SELECT 1 << 60`)).toBe("SQLITE_CORRUPT")
  })
)

it.effect("tells a locked file, a full one and a damaged one apart", () =>
  Effect.gen(function* () {
    const filename = yield* newFilename
    const [first, second] = [yield* open(filename), yield* open(filename)]
    yield* first`PRAGMA locking_mode = EXCLUSIVE`
    yield* first`CREATE TABLE kept (content BLOB)`
    expect(yield* codeOf(second`SELECT * FROM kept`)).toBe("SQLITE_BUSY")

    yield* first`PRAGMA max_page_count = 3`
    expect(yield* codeOf(first`INSERT INTO kept VALUES (zeroblob(100000))`)).toBe("SQLITE_FULL")

    writeFileSync(`${filename}-other`, "not a database ".repeat(100))
    const damaged = yield* open(`${filename}-other`)
    expect(yield* codeOf(damaged`SELECT * FROM kept`)).toBe("SQLITE_NOTADB")
  })
)

it.effect("dies with SQLite's code if the directory is missing", () =>
  Effect.gen(function* () {
    const opening = open(join(yield* newFilename, "below.sqlite"))
    expect(yield* codeOf(Effect.catchDefect(opening, Effect.fail))).toBe("SQLITE_CANTOPEN")
  })
)
