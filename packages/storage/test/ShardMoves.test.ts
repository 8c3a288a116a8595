/** Shards that are moved to another engine while they are in use. */
import * as References from "effect/References"
import { batchLayout, sealBatch } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { markerOf } from "@effectmq/storage/shards/MoveMarker"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as fc from "fast-check"
import { afterEach, expect, it } from "vitest"
import { MovableShard } from "../src/moves/MovableShard.js"
import { engineOver, faultyStore } from "./ObjectSupport.js"
import {
  append,
  appendBatch,
  batchOf,
  fileLayer,
  idOf,
  plainOptions,
  readAll,
  type Running,
  seeded,
  start,
  until
} from "./Support.js"

const open: Array<Running> = []
afterEach(async () => {
  for (const running of open.splice(0)) await running.close()
})

const started = async (layer: Parameters<typeof start>[0], name?: string): Promise<ShardEngineService> => {
  const running = await start(layer)
  open.push(running)
  return name === undefined ? running.engine : { ...running.engine, name }
}

const memory = (name: string) => started(MemoryEngine.layer({ tombstoneRetentionMs: 0 }), name)

const openIn = (engines: ShardEngines.ShardEnginesService, name: string, options: ShardOptions): Promise<Shard> =>
  Effect.runPromise(Effect.flatMap(engines.engine(name), (engine) => engine.open(idOf("a"), options)))

const topicsIn = (engine: ShardEngineService) =>
  Effect.runPromise(Effect.map(engine.list, (ids) => ids.map(({ topic }) => topic)))

it.each([
  ["files", () => fileLayer(new SimulatedDisk(seeded(1)))],
  ["objects", () => engineOver(faultyStore().store)]
])("moves what compaction has left, with its gaps and its start, to %s, and leaves nothing behind", async (_, layer) => {
  const [old, file] = [await memory("old"), await started(layer(), "file")]
  const engines = ShardEngines.make([old, file])
  const options = { ...plainOptions, cleanup: "compact" } as const
  const shard = await openIn(engines, "old", options)
  for (let index = 0; index < 120; index++) await append(shard, [{ key: `key-${index % 7}`, value: `${index}`.padEnd(60) }])
  await append(shard, [{ key: "gone", value: undefined }])
  await Effect.runPromise(old.clean)
  await Effect.runPromise(shard.trim(115))
  const [before, end] = [await readAll(shard), shard.endOffset()]
  expect(before.length).toBeLessThan(7)
  const seen: Array<number> = []
  shard.onCommitted((offset) => seen.push(offset))
  expect(await openIn(engines, "file", { ...options, formerEngines: ["old"] })).toBe(shard)
  const pending = append(shard, [{ key: "key-9", value: "while it moves" }])
  await until(() => shard.sizeBytes() > 0)
  while ((await topicsIn(old)).length > 0) await new Promise((resolve) => setImmediate(resolve))
  expect(await pending).toBe(end)
  expect(await append(shard, [{ key: "key-9", value: "after" }])).toBe(end + 1)
  expect(seen).toEqual([end + 1, end + 2])
  expect(shard.startOffset()).toBe(115)
  expect((await readAll(shard)).slice(0, -2)).toEqual(before)
  expect(await topicsIn(file)).toEqual(["a"])
})

it("refuses a topic of which a part lies in an engine that is not here", async () => {
  const [old, next] = [await memory("old"), await memory("next")]
  const shard = await openIn(ShardEngines.make([old, next]), "old", plainOptions)
  await append(shard, [{ key: "k", value: "v" }])
  const broken = {
    ...next,
    open: (id, options) => (id.topic === "a" ? Effect.never : next.open(id, options))
  } as ShardEngineService
  const fibers: Array<Fiber.Fiber<void>> = []
  const moved = { ...plainOptions, formerEngines: ["old"] }
  await openIn(
    ShardEngines.make([old, broken], (effect) => void fibers.push(Effect.runFork(effect))),
    "next",
    moved
  )
  while ((await topicsIn(next)).length === 0) await new Promise((resolve) => setImmediate(resolve))
  for (const fiber of fibers) await Effect.runPromise(Fiber.interrupt(fiber))
  await expect(openIn(ShardEngines.make([next]), "next", moved)).rejects.toThrow("the rest of it is in old")
  expect(await readAll(await openIn(ShardEngines.make([old, next]), "next", moved))).toHaveLength(1)
})

it.each([false, true])("keeps the source of a finished move only if the copy has lost a segment: %s", async (isLost) => {
  const options = { ...plainOptions, cleanup: "compact", formerEngines: ["old"] } as const
  const disk = new SimulatedDisk(seeded(1))
  const [old, before] = [await memory("old"), await start(fileLayer(disk))]
  for (const engine of [old, before.engine])
    await append(await Effect.runPromise(engine.open(idOf("a"), options)), [{ key: "k", value: "v" }])
  await Effect.runPromise(before.engine.clean)
  await before.close()
  for (const path of disk.paths()) if (isLost && path.endsWith(".log")) disk.replace(path, undefined)
  const file = await started(fileLayer(disk, { segmentsCheckedAtStartMax: 0 }))
  const opening = openIn(ShardEngines.make([old, file]), "file", options)
  await (isLost ? expect(opening).rejects.toThrow("is missing") : opening)
  expect(await topicsIn(old)).toEqual(isLost ? ["a"] : [])
})

it("goes on with what was copied where a stop has ended a move out of memory", async () => {
  const [emptied, next] = [await memory("memory"), await memory("next")]
  await Effect.runPromise(next.open(markerOf(idOf("a")), plainOptions))
  await append(await Effect.runPromise(next.open(idOf("a"), plainOptions)), [{ key: "k", value: "copied" }])
  const shard = await openIn(ShardEngines.make([emptied, next]), "next", { ...plainOptions, formerEngines: ["memory"] })
  expect(await readAll(shard)).toMatchObject([{ value: "copied" }])
  expect(await topicsIn(next)).toEqual(["a"])
})

it("keeps what a transaction has committed when the next engine compacts it again", async () => {
  const [old, next] = [await started(fileLayer(new SimulatedDisk(seeded(1)))), await started(engineOver(faultyStore().store))]
  const engines = ShardEngines.make([old, next])
  const options = { ...plainOptions, cleanup: "compact" } as const
  const shard = await openIn(engines, "file", options)
  const put = (attributes: number, key: string | Buffer, value: string) => {
    const builder = new RecordBatchBuilder()
    builder.append(1_000_000, key, Buffer.from(value))
    return appendBatch(shard, builder.finish({ producerId: 1, producerEpoch: 0, attributes }))
  }
  for (const outcome of ["committed", "aborted"]) {
    await put(0x10, "k", outcome)
    await put(0x30, Buffer.of(0, 0, 0, outcome === "committed" ? 1 : 0), "end")
  }
  await Effect.runPromise(old.clean)
  await openIn(engines, "s3", { ...options, formerEngines: ["file"] })
  while ((await topicsIn(old)).length > 0) await new Promise((resolve) => setImmediate(resolve))
  await Effect.runPromise(next.clean)
  expect((await readAll(shard)).filter(({ key }) => key === "k")).toMatchObject([{ value: "committed" }])
})

it("loses and doubles nothing, whenever it is moved, stopped and started", async () => {
  const command = fc.oneof(
    { weight: 6, arbitrary: fc.record({ kind: fc.constant("append" as const), count: fc.integer({ min: 1, max: 8 }) }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("move" as const) }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("wait" as const), turns: fc.nat(12) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("start" as const) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("trim" as const), at: fc.nat(20) }) }
  )
  const [move, trim] = [{ kind: "move" }, { kind: "trim", at: 0 }] as const
  // It is wanted back in the engine that it is just leaving.
  const backAndForth = [
    move,
    move,
    move,
    move,
    { kind: "append", count: 1 } as const,
    move,
    trim,
    move,
    { kind: "start" } as const,
    move,
    trim,
    move
  ]
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 40, size: "max" }), async (commands) => {
      const names = ["one", "two", "three"]
      const stored = [await memory("one"), await memory("two"), await memory("three")]
      let fibers: Array<Fiber.Fiber<void>> = []
      const run = (effect: Effect.Effect<void>) =>
        void fibers.push(Effect.runFork(Effect.provideService(effect, References.MinimumLogLevel, "None")))
      let engines = ShardEngines.make(stored, run)
      let at = 0
      let formerEngines: ReadonlyArray<string> = []
      const options = () => ({ ...plainOptions, formerEngines })
      let shard = await openIn(engines, "one", plainOptions)
      const acknowledged = new Map<number, string>()
      const appends: Array<Promise<void>> = []
      let value = 0
      let startOffset = 0
      for (const one of commands) {
        if (one.kind === "append") {
          for (let count = 0; count < one.count; count++) {
            const text = `${value++}`
            const appended = new Promise<void>((resolve, reject) => {
              const offset = shard.append(batchOf([{ key: "k", value: text }]), (error, baseOffset) => {
                if (error !== undefined) return reject(error)
                expect(baseOffset).toBe(offset)
                acknowledged.set(baseOffset, text)
                resolve()
              })
            })
            appends.push(appended)
          }
        } else if (one.kind === "move") {
          const before = names[at] as string
          at = (at + 1) % names.length
          formerEngines = [before, ...formerEngines.filter((one) => one !== before)].filter((one) => one !== names[at])
          expect(await openIn(engines, names[at] as string, options())).toBe(shard)
        } else if (one.kind === "wait") {
          for (let turn = 0; turn < one.turns; turn++) await new Promise((resolve) => setImmediate(resolve))
        } else if (one.kind === "trim") {
          await Promise.all(appends)
          startOffset = Math.max(startOffset, Math.min(shard.committedOffset(), startOffset + one.at))
          await Effect.runPromise(shard.trim(startOffset))
        } else {
          for (const fiber of fibers) await Effect.runPromise(Fiber.interrupt(fiber))
          fibers = []
          await Promise.all(appends)
          engines = ShardEngines.make(stored, run)
          shard = await openIn(engines, names[at] as string, options())
        }
      }
      await Promise.all(appends)
      for (const fiber of fibers) await Effect.runPromise(Fiber.join(fiber))
      expect(acknowledged.size).toBe(value)
      expect((await readAll(shard)).map(({ offset, value: text }) => [offset, text])).toEqual(
        [...acknowledged].filter(([offset]) => offset >= startOffset).sort(([one], [other]) => one - other)
      )
      const holders = await Promise.all(stored.map(topicsIn))
      expect(holders.flat()).toEqual(["a"])
      expect(holders[at]).toEqual(["a"])
    }),
    { numRuns: 80, examples: [[backAndForth]] }
  )
})

it("holds back a batch with gaps too, and stores it in the engine that has the shard afterwards", async () => {
  const shardIn = async (name: string) => Effect.runPromise((await memory(name)).open(idOf("a"), plainOptions))
  const [source, target] = [await shardIn("source"), await shardIn("target")]
  const builder = new RecordBatchBuilder()
  builder.append(1, undefined, Buffer.from("kept"))
  const withGap = Buffer.from(builder.finish())
  withGap.writeInt32BE(1, batchLayout.lastOffsetDelta)
  sealBatch(withGap, 0, withGap.length, 1)
  const shard = new MovableShard(source, source.id)
  shard.holdAppends()
  const stored = new Promise((resolve) => shard.appendStored(withGap, resolve))
  shard.releaseTo(target)
  expect(await stored).toBeUndefined()
  expect([source.endOffset(), target.committedOffset()]).toEqual([0, 2])
})
