/**
 * A destination recognises the repeats of what it has stored, and of nothing else.
 */
import { batchCompression } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import { compressBatch } from "@effectmq/storage/topics/TopicCompression"
import * as Effect from "effect/Effect"
import { describe, expect, it, vi } from "vitest"
import { DeduplicatingShard } from "../src/deduplication/DeduplicatingShard.js"
import { sequenceOfIds, sourceIdOf } from "../src/deduplication/SourceId.js"
import { type SourceLimits, SourceTable } from "../src/deduplication/SourceTable.js"

const tableId = { tenant: "default", topic: "__effectmq_sources_partitions", partition: 0 }
const nextTurn = () => new Promise((resolve) => setImmediate(resolve))

const open = async (
  ids = new ManualShard(tableId),
  data = new ManualShard(),
  engineName = "file",
  limits?: SourceLimits,
  { copiedUntil, idOf } = { copiedUntil: () => 0, idOf: (value: string) => sourceIdOf(value) }
) => {
  const time = new ManualTime()
  const engine = {
    name: "file",
    list: Effect.succeed([tableId]),
    open: () => Effect.succeed(ids)
  } as unknown as ShardEngineService
  const table = await Effect.runPromise(SourceTable.open({ engine, of: "partitions", time, run: Effect.runFork, limits }))
  const shard = await Effect.runPromise(DeduplicatingShard.open(data, engineName, table.destination("t"), copiedUntil))
  const answers: Array<string> = []
  /** A value in upper case has no source id. All other values are stored as the same bytes if `isAlike`. */
  const append = (values: string, isAlike = false) => {
    const builder = new RecordBatchBuilder()
    for (const value of values) builder.append(1, undefined, Buffer.from(isAlike ? "x" : value))
    const sourceIds = [...values].map((value) => (value === value.toUpperCase() ? undefined : idOf(value)))
    shard.append(builder.finish(), (error) => answers.push(`${values} ${error === undefined ? "stored" : "failed"}`), sourceIds)
  }
  const settle = async () => {
    for (let round = 0; round < 3; round++) {
      time.endTick()
      ids.commit()
      data.commit()
      await nextTurn()
    }
  }
  const values = () => {
    let text = ""
    for (const batch of Effect.runSync(data.read(data.startOffset(), { bytesMax: 1e6 })).batches)
      forEachRecord(batch, ({ value }) => void (text += String(value)))
    return text
  }
  return { answers, append, data, ids, settle, shard, table, time, values }
}

it("a repeat is left out of its batch, and is answered only when its first copy is stored", async () => {
  const { answers, append, settle, values } = await open()
  append("ab")
  append("b")
  append("aXc")
  await nextTurn()
  expect(answers).toEqual([])
  await settle()
  expect([values(), answers.sort()]).toEqual(["abXc", ["aXc stored", "ab stored", "b stored"]])
})

it("a repeat is also left out of a compressed batch, which stays compressed", async () => {
  const { append, data, settle, shard } = await open()
  append("a")
  const builder = new RecordBatchBuilder()
  for (const value of "ab") builder.append(1, undefined, Buffer.from(value.repeat(500)))
  shard.append(compressBatch(builder.finish(), { codec: "gzip", level: undefined }), () => {}, [sourceIdOf("a"), sourceIdOf("b")])
  await settle()
  const [stored] = Effect.runSync(data.read(1, { bytesMax: 1e6 })).batches
  const values: Array<string> = []
  forEachRecord(decompressBatch(stored), ({ value }) => void values.push(String(value)))
  expect([batchCompression(stored), values]).toEqual(["gzip", ["b".repeat(500)]])
})

it("a refused write fails its repeats, and does not make the retry a repeat", async () => {
  const { answers, append, data, settle, values } = await open()
  append("a")
  append("a")
  data.fail()
  await settle()
  append("a")
  await settle()
  expect([values(), answers]).toEqual(["a", ["a failed", "a failed", "a stored"]])
})

it.each([
  [0, 0],
  [1, 0],
  [2, 0],
  [2, 1],
  [2, 2]
])("after a crash that keeps the ids of %i batches and the records of %i, retries store each once", async (idCount, count) => {
  const before = await open()
  before.append("a", true)
  before.append("b", true)
  const after = await open(before.ids.afterCrash(idCount), before.data.afterCrash(count))
  after.append("ab")
  await after.settle()
  expect(after.values()).toBe(["ab", "xb", "xx"][count])
})

it("another record at the offset of a lost batch does not pass for it", async () => {
  const before = await open()
  before.append("a")
  const lost = await open(new ManualShard(tableId), before.data.afterCrash(0))
  lost.append("X")
  await lost.settle()
  const after = await open(before.ids.afterCrash(1), lost.data)
  after.append("a")
  await after.settle()
  expect(after.values()).toBe("Xa")
})

it("a retry is stored if the destination has lost the first copy but not its id", async () => {
  const before = await open(undefined, undefined, "rocksdb")
  before.append("a")
  await before.settle()
  const survivor = before.data.afterCrash(0)
  before.append("b")
  await before.settle()
  const after = await open(before.ids.afterCrash(0), survivor, "rocksdb")
  after.append("ab")
  await after.settle()
  expect(after.values()).toBe("ab")
})

it.each([
  ["one batch", ["XYZ"]],
  ["batches of the same sizes", ["X", "Y", "Z"]]
])("a retry is stored if another writer has filled the lost end of the destination with %s", async (_, refills) => {
  const before = await open(undefined, undefined, "rocksdb")
  before.append("a")
  await before.settle()
  const other = await open(undefined, before.data.afterCrash(0), "rocksdb")
  for (const value of "bc") before.append(value)
  await before.settle()
  for (const values of refills) other.append(values)
  await other.settle()
  const after = await open(before.ids.afterCrash(0), other.data, "rocksdb")
  after.append("abc")
  await after.settle()
  expect(after.values()).toBe("aXYZbc")
})

it("a damaged batch does not hide that an older one was overwritten", async () => {
  const before = await open(undefined, undefined, "rocksdb")
  for (const value of "ab") before.append(value)
  await before.settle()
  const other = await open(undefined, undefined, "rocksdb")
  for (const value of "XY") other.append(value)
  await other.settle()
  vi.spyOn(other.data, "read").mockReturnValueOnce(
    Effect.fail(new StorageError({ reason: "corrupt", message: "damaged" })) as never
  )
  const after = await open(before.ids.afterCrash(0), other.data, "rocksdb")
  after.append("a")
  await after.settle()
  expect(after.values()).toBe("XYa")
})

it("a lost batch does not pass for an earlier one with the same bytes after the ids were compacted", async () => {
  const before = await open(undefined, undefined, "s3")
  before.append("a", true)
  before.append("b", true)
  before.ids.commit()
  before.data.commit(1)
  before.time.endTick()
  before.ids.commit()
  // The mark that the first batch is stored has replaced the first record.
  await Effect.runPromise(before.ids.trim(1))
  const after = await open(before.ids.afterCrash(0), before.data.afterCrash(0), "s3")
  after.append("ab")
  await after.settle()
  expect(after.values()).toBe("xb")
})

it("the next owner decides an unknown outcome", async () => {
  const before = await open()
  before.append("a")
  const survivor = before.data.afterCrash(1)
  before.data.failure = withUnknownOutcome(before.data.failure)
  before.data.fail()
  await before.settle()
  const after = await open(before.ids.afterCrash(0), survivor)
  after.append("a")
  await after.settle()
  expect([after.values(), after.answers]).toEqual(["a", ["a stored"]])
})

it("ids outlast their records, a restart and a move", async () => {
  const first = await open()
  first.append("a")
  await first.settle()
  await Effect.runPromise(first.data.trim(1))
  const restarted = await open(first.ids.afterCrash(0), first.data.afterCrash(0))
  const moved = await open(undefined, restarted.data)
  const imported = Effect.runPromise(moved.table.import("t", restarted.table.export("t")))
  await moved.settle()
  await imported
  const last = await open(moved.ids.afterCrash(0), moved.data.afterCrash(0))
  last.append("ab")
  await last.settle()
  expect(last.values()).toBe("b")
})

it("in another engine, a batch and those behind it wait until its ids are durable, and fail if they are refused", async () => {
  const { answers, append, data, ids, settle, values } = await open(undefined, undefined, "s3")
  append("a")
  append("X")
  expect(data.endOffset()).toBe(0)
  await settle()
  append("b")
  append("Y")
  ids.fail()
  append("b")
  await settle()
  expect([values(), answers]).toEqual(["aXb", ["a stored", "X stored", "b failed", "Y failed", "b stored"]])
})

it("a destination keeps its latest ids, and a busy one does not displace those of a quiet one", async () => {
  const limits = { destinationWeightMax: 30, groupWeightMax: 60 }
  const { append, data, ids, settle, table } = await open(undefined, undefined, "file", limits)
  for (const value of "abcdefghijklmnop") {
    append(value)
    await settle()
  }
  const { weight } = table.destination("t")
  const restarted = (await open(ids.afterCrash(0), data.afterCrash(0))).table.destination("t")
  expect([restarted.isRepeat(sourceIdOf("a")), restarted.isRepeat(sourceIdOf("p")), restarted.weight]).toEqual([
    false,
    true,
    weight
  ])
  table.destination("quiet").remember(sourceIdOf("quiet"))
  for (let number = 0; number < 1000; number++) table.destination(`busy${number % 5}`).remember(sourceIdOf(number))
  expect(table.destination("quiet").isRepeat(sourceIdOf("quiet"))).toBe(true)
  expect(table.destinations().reduce((sum, one) => sum + one.weight, 0)).toBeLessThanOrEqual(66)
})

/** A partition that has copied `abc` from another site, with the ids of the `known` values. */
const afterFailover = async (known: string, positionOf: (index: number) => number) => {
  const [ids, data, idAt] = [new ManualShard(tableId), new ManualShard(), sequenceOfIds("rule")]
  const site = { idOf: (value: string) => idAt(positionOf("abcd".indexOf(value)), value), copiedUntil: () => 3 }
  const source = await open(undefined, data, "file", undefined, site)
  for (const value of "abc") source.append(value)
  await source.settle()
  const restart = () => open(ids, data, "file", undefined, site)
  const copy = await restart()
  const stored = source.table.destination("t").storedBetween(1, 3)
  copy.table.destination("t").adopt(stored.filter((_, index) => known.includes("abc"[index])))
  await copy.settle()
  return restart
}

describe.each([
  ["consecutive records", (index: number) => index],
  ["one record", () => 7],
  ["records around the offset 2^32", (index: number) => 2 ** 32 - 2 + index],
  ["records that are 2^32 offsets apart", (index: number) => index * 2 ** 32]
])("the outputs of %s", (_, positionOf) => {
  it.each([
    ["abc", "abcd"],
    ["bc", "abcabcd"],
    ["ac", "abcbcd"]
  ])("with the copied ids of %s, repeats never put an old message last, also across restarts", async (known, expected) => {
    const restart = await afterFailover(known, positionOf)
    for (const repeated of ["ab", "abcd", "abcd"]) {
      const { append, settle } = await restart()
      append(repeated)
      append(repeated)
      await settle()
    }
    expect((await restart()).values()).toBe(expected)
  })
})
