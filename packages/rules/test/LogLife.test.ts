import { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { LogLife } from "../src/positions/LogLife.js"

const options = { durability: "fsync", cleanup: "delete" } as const

/** The lives that a group finds in logs of one partition, one after the other; each log is its batches and its start. */
const livesOf = (engine: string, ...logs: ReadonlyArray<readonly [batches: string, start?: number]>) =>
  Effect.gen(function* () {
    const memory = yield* MemoryEngine.make()
    const open = (topic: string) => memory.open({ tenant: "default", topic, partition: 0 }, options)
    const positions = yield* StreamPositions.open(yield* open("positions"), systemTime)
    const ids: Array<number> = []
    for (const [at, [batches, start = 0]] of logs.entries()) {
      const shard = yield* open(`log${at}`)
      for (const value of batches) {
        const builder = new RecordBatchBuilder()
        builder.append(1, undefined, Buffer.from(value))
        yield* Effect.callback<void>((resume) => void shard.append(builder.finish(), () => resume(Effect.void)))
      }
      yield* shard.trim(start)
      ids.push((yield* LogLife.open(shard, () => ({ topicId: 1, createdAtMs: 5, engine }) as Topic, positions)).id)
    }
    return ids.map((id) => (id === 5 ? "first" : ids.indexOf(id)))
  }).pipe(Effect.scoped, Effect.runPromise)

it("a copy of a log in memory has its life, also once it has grown", async () =>
  expect(await livesOf("memory", ["ab"], ["ab"], ["abc", 1])).toEqual([0, 0, 0]))

it("a log that was emptied has another, however far it has been filled again", async () =>
  expect(await livesOf("memory", ["ab"], ["xy"], ["abcd"], [""], ["a"], ["xyz", 2])).toEqual([0, 1, 2, 3, 4, 5]))

it("a compacted log has its life for as long as the witness, whatever became of its last batch", () =>
  Effect.gen(function* () {
    const memory = yield* MemoryEngine.make({ tombstoneRetentionMs: 0 })
    const open = (topic: string) => memory.open({ tenant: "default", topic, partition: 0 }, { ...options, cleanup: "compact" })
    const positionsIn = (topic: string) => Effect.flatMap(open(topic), (shard) => StreamPositions.open(shard, systemTime))
    const [positions, witness] = [yield* positionsIn("positions"), yield* positionsIn("witness")]
    const topic = { topicId: 1, createdAtMs: 5, engine: "memory", cleanup: "compact" } as Topic
    const lifeOf = (shard: Shard, by = witness) =>
      Effect.map(
        LogLife.open(shard, () => topic, positions, by),
        ({ id }) => id
      )
    const append = (shard: Shard, key: string, value?: string) => {
      const builder = new RecordBatchBuilder()
      builder.append(1, key, value === undefined ? undefined : Buffer.from(value))
      return Effect.callback<void>((resume) => void shard.append(builder.finish(), () => resume(Effect.void)))
    }
    const log = yield* open("log")
    for (const key of "ab") yield* append(log, key, "first")
    const id = yield* lifeOf(log)
    yield* append(log, "b")
    for (let pass = 0; pass < 2; pass++) {
      yield* memory.clean
      expect(yield* lifeOf(log)).toBe(id)
    }
    yield* append(log, "c", "last")
    expect(yield* lifeOf(log)).toBe(id)

    const part = yield* open("part")
    yield* append(part, "a", "first")
    const ofPart = yield* lifeOf(part)
    expect(ofPart).not.toBe(id)
    const refilled = yield* open("refilled")
    for (const key of "xy") yield* append(refilled, key, "other")
    expect(yield* lifeOf(refilled, yield* positionsIn("emptied"))).not.toBe(ofPart)
  }).pipe(Effect.scoped, Effect.runPromise))

it("positions and lives go with their topic, but not those of a topic that this node has yet to hear of", () =>
  Effect.gen(function* () {
    const shard = yield* (yield* MemoryEngine.make()).open({ tenant: "default", topic: "positions", partition: 0 }, options)
    const positions = yield* StreamPositions.open(shard, systemTime)
    const [kept, deleted, unheard] = [1, 2, 11]
    for (const topicId of [kept, deleted, unheard]) {
      for (const reader of ["run", "run/life", "life/offset"]) positions.set(topicId, 0, 7, reader)
    }
    positions.keepOnly(new Set([kept]), 10)
    yield* positions.store(kept, 0, 8, "run")
    const reopened = yield* StreamPositions.open(shard, systemTime)
    expect([kept, deleted, unheard].map((topicId) => reopened.byReader(topicId, 0).size)).toEqual([3, 0, 3])
  }).pipe(Effect.scoped, Effect.runPromise))

it("a log on disk keeps the life under which its files are named", async () =>
  expect(await livesOf("file", ["ab"], ["abc", 3])).toEqual(["first", "first"]))
