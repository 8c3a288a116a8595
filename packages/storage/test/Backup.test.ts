/**
 * A copy of the file engine while others append, trim and compact: it opens as the engine was at one moment.
 */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { decodeCatalog } from "../src/engines/file/checkpoints/Catalog.js"
import { append, fileLayer, plainOptions, type Running, readAll, run, start, until } from "./Support.js"

let folder = ""
const open: Array<Running> = []

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "effectmq-backup-"))
})
afterEach(async () => {
  for (const engine of open.splice(0)) await engine.close()
  rmSync(folder, { recursive: true, force: true })
})

const engineIn = async (name: string, largeBatchBytes?: number): Promise<Running> => {
  const engine = await start(fileLayer(NodeDisk.make, { directory: join(folder, name), largeBatchBytes }))
  open.push(engine)
  return engine
}

/** Writes the copy below a folder; `between` runs after each file, as others go on meanwhile. Returns the damage that it reports. */
const copyTo = (engine: Running, name: string, between: () => Promise<unknown>) =>
  run(
    Effect.scoped(
      Effect.gen(function* () {
        const files = yield* Stream.runCollect(yield* engine.engine.backup ?? Effect.succeed(Stream.empty))
        expect(files.length).toBeGreaterThan(2)
        const twice = yield* Effect.flip(engine.engine.backup ?? Effect.succeed(Stream.empty))
        expect(twice).toMatchObject({ reason: "locked" })
        for (const file of files) {
          const path = join(folder, name, file.path)
          mkdirSync(dirname(path), { recursive: true })
          const parts: Array<Uint8Array> = []
          for (let at = 0; at < file.sizeBytes; at += 1000) parts.push(yield* file.read(at, 1000))
          writeFileSync(path, Buffer.concat(parts))
          yield* Effect.promise(between)
        }
        return [...files].flatMap((file) => file.damage?.() ?? [])
      })
    )
  )

const valuesOf = async (shard: Shard) => (await readAll(shard)).map(({ value }) => value)

describe("a backup of the file engine", () => {
  it.each([undefined, 200])("opens as it was at one moment, whatever went on meanwhile; large from %s bytes", async (large) => {
    const engine = await engineIn("data", large)
    const [first, second] = [await engine.open("first"), await engine.open("second")]
    const changing = await engine.open("changing", { ...plainOptions, cleanup: "compact" })
    let count = 0
    // Whoever finds a number in `second` finds it in `first` too.
    const step = async () => {
      const value = String(count++).padStart(300, "0")
      await append(first, [{ key: "k", value }])
      await append(second, [{ key: "k", value }])
      await append(changing, [{ key: `k${count % 3}`, value }])
    }
    for (let each = 0; each < 100; each++) await step()
    const before = count
    await copyTo(engine, "copy", async () => {
      await step()
      await run(engine.engine.clean)
    })
    for (let each = 0; each < 50; each++) await step()
    const copy = await engineIn("copy")
    const found = await valuesOf(await copy.open("first"))
    const behind = await valuesOf(await copy.open("second"))
    expect(found.length).toBeGreaterThanOrEqual(before)
    expect(found.length).toBeLessThan(count)
    expect(found.map(Number)).toEqual(found.map((_, index) => index))
    expect([found.length, found.length - 1]).toContain(behind.length)
    const newest = new Map((await readAll(await copy.open("changing"))).map(({ key, value }) => [key, Number(value)]))
    expect(Math.max(...newest.values())).toBeGreaterThanOrEqual(before - 1)
    // It goes on like any other, and the first one has let go of what it kept for the copy.
    const again = await copy.open("first")
    for (let each = 0; each < 100; each++) await append(again, [{ key: "k", value: "x".repeat(300) }])
    expect(await readAll(again)).toHaveLength(found.length + 100)
    expect(readdirSync(join(folder, "data", "copy"))).toEqual([])
    await run(engine.engine.clean)
    await vi.waitFor(() => {
      const { shards } = decodeCatalog(readFileSync(join(folder, "data", "catalog")))
      const named = shards.flatMap(({ segments }) => segments.flatMap(({ name }) => [`${name}.index`, `${name}.log`]))
      expect(readdirSync(join(folder, "data", "segments")).sort()).toEqual(named.sort())
    }, 20_000)
  })

  it("names the segments that are missing or fail their checksums, and has all the others", async () => {
    const engine = await engineIn("data")
    for (const name of ["sound", "flipped", "missing"]) {
      const shard = await engine.open(name)
      for (let each = 0; each < 8; each++) await append(shard, [{ key: "k", value: name.padEnd(300) }])
    }
    expect(await copyTo(engine, "before", async () => {})).toEqual([])
    const segments = join(folder, "data", "segments")
    const [flipped, missing] = ["flipped", "missing"].map((text) =>
      readdirSync(segments)
        .map((name) => join(segments, name))
        .find((path) => path.endsWith(".log") && readFileSync(path).includes(text))
    ) as [string, string]
    const bytes = readFileSync(flipped)
    writeFileSync(flipped, bytes.fill("X", bytes.length - 5, bytes.length - 4))
    rmSync(missing)
    expect(await copyTo(engine, "copy", async () => {})).toEqual([
      expect.stringContaining(flipped),
      expect.stringContaining(missing)
    ])
    expect(engine.engine.damage?.().map(({ id }) => id.topic)).toEqual(["flipped", "missing"])
    const copy = await engineIn("copy")
    expect(await valuesOf(await copy.open("sound"))).toHaveLength(8)
    await expect(valuesOf(await copy.open("missing"))).rejects.toThrow(/damaged/)
  })

  it("has the large batches that only the log refers to", async () => {
    const engine = await engineIn("data", 200)
    const shard = await engine.open("a", { ...plainOptions, durability: "os" })
    const values: Array<string> = []
    const step = () => append(shard, [{ key: "k", value: (values[values.length] = String(values.length).padEnd(300)) }])
    await step()
    await run(engine.engine.clean)
    await step()
    // One more arrives while the backup's checkpoint saves the catalog.
    const { rename } = NodeDisk.make
    const spy = vi.spyOn(NodeDisk.make, "rename").mockImplementationOnce((from, to) => {
      void step()
      rename(from, to)
    })
    const { syncDirectory } = NodeDisk.make
    const waits = vi.spyOn(NodeDisk.make, "syncDirectory").mockImplementation(async (path) => {
      await until(() => shard.committedOffset() === values.length)
      await syncDirectory(path)
    })
    await copyTo(engine, "copy", () => run(engine.engine.clean))
    for (const one of [spy, waits]) one.mockRestore()
    expect(values).toHaveLength(3)
    expect(await valuesOf(await (await engineIn("copy")).open("a"))).toEqual(values)
  })
})

describe("the disk", () => {
  it("with little room gets a small write-ahead log", async () => {
    const small = { ...NodeDisk.make, freeBytes: () => 60 * 1024 * 1024 }
    const engine = await start(fileLayer(small, { directory: join(folder, "small"), walFileBytes: undefined }))
    open.push(engine)
    await append(await engine.open("a"), [{ key: "k", value: "v" }])
    const files = readdirSync(join(folder, "small", "wal"))
    for (const file of files) expect(statSync(join(folder, "small", "wal", file)).size).toBe(4 * 1024 * 1024)
  })

  it("whose directory is removed under the engine fences it", async () => {
    const engine = await engineIn("gone")
    await append(await engine.open("a"), [{ key: "k", value: "v" }])
    rmSync(join(folder, "gone"), { recursive: true })
    await vi.waitFor(() => expect(engine.engine.fenced()?.message).toMatch(/has been removed/), 20_000)
  })
})
