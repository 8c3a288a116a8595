/**
 * A write that a captured backup lacks must not complete before the pause ends.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { expect, it, onTestFinished } from "vitest"
import { append, fileLayer, type Running, readAll, run, start } from "./Support.js"

const file = (directory: string) => fileLayer(NodeDisk.make, { directory })
const rocks = (directory: string) => RocksEngine.layerOnDemand({ directory })
const write = async (engine: Running, value: string) => append(await engine.open("a"), [{ key: "k", value }])

it.each([
  { name: "file", layer: file, values: Array.from({ length: 100 }, (_, at) => String(at).padEnd(300)) },
  { name: "rocksdb, opened after the preparation", layer: rocks, values: ["before"] },
  { name: "rocksdb, opened during the pause", layer: rocks, values: [] }
])("$name: has the writes up to the capture, and holds back later ones", async ({ layer, values }) => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-backup-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const startIn = async (name: string) => {
    const engine = await start(layer(join(folder, name)))
    onTestFinished(() => engine.close())
    return engine
  }
  const original = await startIn("original")
  await Effect.gen(function* () {
    const { capture } = yield* original.engine.prepareBackup ?? Effect.die("the engine cannot prepare a backup")
    for (const value of values) yield* Effect.promise(() => write(original, value))
    const shard = values.length === 0 ? undefined : yield* Effect.promise(() => original.open("a"))
    const { files, later } = yield* Effect.gen(function* () {
      const captured = yield* capture
      const later = shard === undefined ? write(original, "later") : append(shard, [{ key: "k", value: "later" }])
      // An engine that is not paused completes many writes in the meantime.
      const control = yield* Effect.promise(() => startIn("control"))
      for (let count = 0; count < 50; count++) yield* Effect.promise(() => write(control, "other"))
      expect(yield* Effect.promise(() => Promise.race([later, "pending"]))).toBe("pending")
      return { ...captured, later }
    }).pipe(Effect.scoped)
    yield* Effect.promise(() => later)
    for (const { path, read, sizeBytes } of yield* Stream.runCollect(yield* files)) {
      mkdirSync(dirname(join(folder, "copy", path)), { recursive: true })
      writeFileSync(join(folder, "copy", path), yield* read(0, sizeBytes))
    }
  }).pipe(Effect.scoped, run)
  const records = await readAll(await (await startIn("copy")).open("a"))
  expect(records.map(({ value }) => value)).toEqual(values)
})
