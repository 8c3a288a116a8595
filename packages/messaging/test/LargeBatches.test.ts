/** Batches that stand for very many records or headers are read in bounded steps. */
import { expect, it } from "@effect/vitest"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { lastHeaderValue, type RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import { StreamPartition } from "../src/bound/StreamPartition.js"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { TopicReader } from "@effectmq/topics/TopicReader"

/** A shard with one batch, whose values are their offsets. */
const shardWith = (count: number, headers: ReadonlyArray<RecordHeader> = []) =>
  Effect.gen(function* () {
    const engine = yield* MemoryEngine.make()
    const shard = yield* engine.open({ tenant: "default", topic: "t", partition: 0 }, { cleanup: "delete", durability: "os" })
    const builder = new RecordBatchBuilder()
    for (let offset = 0; offset < count; offset++) builder.append(1, "k", Buffer.from(String(offset)), headers)
    yield* Effect.callback<void>((resume) => void shard.append(builder.finish(), () => resume(Effect.void)))
    return shard
  })

it.live("many headers stay encoded until they are read, and count against the size of a read", () =>
  Effect.gen(function* () {
    const headers = Array.from({ length: 20_000 }, (_, at) => ({ name: at % 2 === 0 ? "even" : "odd", value: String(at) }))
    const reader = new TopicReader({} as Topic, 0, yield* shardWith(5, headers))
    const { records } = yield* Effect.provideService(reader.read(0, { bytesMax: 2_000_000 }), ShardEngines, {} as never)
    expect(records.length).toBe(2)
    const { encodedHeaders = new Uint8Array(0) } = records[1]
    expect(["even", "other"].map((name) => lastHeaderValue(encodedHeaders, name)?.toString())).toEqual(["19998", undefined])
    expect({ ...records[1] }.headers.map(({ name, value }) => ({ name, value: String(value) }))).toEqual(headers)
  })
)

it.live("a bound topic relays a batch in slices and in order, and pauses while many messages are not stored", () =>
  Effect.gen(function* () {
    const count = 40_000
    const partition = new StreamPartition(yield* shardWith(count), systemTime, { topic: "t", filter: "t/#" })
    const relayed: Array<number> = []
    const relay = ({ payload }: { readonly payload: Buffer }) => relayed.push(Number(String(payload))) > 0
    partition.follow({ wants: () => true, relay }, Effect.runFork, 0)
    const rounds: Array<number> = []
    for (let stored = 0; stored < count; rounds.push(stored)) {
      for (let before = -1; before < relayed.length;) {
        before = relayed.length
        yield* Effect.promise(() => new Promise((resolve) => setImmediate(resolve)))
        expect(relayed.length - before).toBeLessThanOrEqual(4096)
      }
      expect([relayed.length - stored <= 16_384 + 4096, partition.settled]).toEqual([true, 0])
      for (; stored < relayed.length; stored++) partition.acknowledged(stored, undefined)
    }
    expect(relayed.every((value, at) => value === at)).toBe(true)
    expect([rounds.at(-1), partition.settled]).toEqual([count, count])
  })
)
