import { readFileSync } from "node:fs"
import type { Checkpoint } from "@effectmq/schemas/journal/JournalState"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { linesOf, shardOf } from "@effectmq/testing/fakes/goldenRecords"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { asStorageError, Writes } from "../src/storageCalls.js"
import { isEntryLog, JournalStore } from "../src/replica/JournalStore.js"
import { makeCatalogReader } from "../src/replica/makeCatalogReader.js"

const golden = readFileSync(new URL("../../../schemas/golden/state-journal-1.txt", import.meta.url), "utf8")

const open = (state: Shard) => {
  const engine = { open: (id: ShardId) => Effect.succeed(isEntryLog(id) ? new ManualShard() : state) }
  return JournalStore.open(engine as unknown as ShardEngineService, Effect.runPromise)
}

it("reads the golden records, and writes the same again", async () => {
  const { catalog, checkpoint } = await (await open(shardOf(golden))).readState()
  expect([checkpoint?.applied, catalog.get("file/default/orders/0")?.born]).toEqual([{ epoch: 3, index: 41 }, 2])
  const shard = new ManualShard()
  const store = await open(shard)
  for (const [key, value] of catalog) store.catalogue(new Writes(), key, value)
  const saved = store.save(checkpoint as Checkpoint)
  shard.commit()
  await saved
  expect(linesOf(shard)).toBe(golden)
})

it("refuses an unreadable checkpoint without calling it damage, for which a replica discards its journal", async () => {
  const store = await open(shardOf(golden.replace('"offset":0,', "")))
  expect(await store.readState().catch(asStorageError)).toMatchObject({
    reason: "io",
    message: expect.stringContaining("the field offset is missing or invalid")
  })
})

it("parses equal options of the catalog once, and reads every value as JSON does", () => {
  const [short, long] = [1, 2].map((retentionMs) => ({ durability: "fsync", cleanup: "delete", retentionMs }))
  const values = [0, 7, 2 ** 40].flatMap((born) => [short, long].map((options) => ({ born, options })))
  const parse = vi.spyOn(JSON, "parse")
  onTestFinished(() => parse.mockRestore())
  const read = makeCatalogReader()
  expect(values.map((value) => read(JSON.stringify(value)))).toEqual(values)
  expect(parse).toHaveBeenCalledTimes(2)
  for (const value of [
    { born: -1, options: short },
    { born: 1.5, options: short },
    { options: long, born: 3 }
  ])
    expect(read(JSON.stringify(value))).toEqual(value)
  for (const start of ['{"born":07,', '{"born":"7",', "{", ""])
    expect(() => read(`${start}"options":${JSON.stringify(short)}}`)).toThrow(SyntaxError)
})
