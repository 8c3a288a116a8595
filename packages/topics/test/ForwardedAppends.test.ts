import { expect, it } from "@effect/vitest"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import { ForwardedAppends } from "../src/ForwardedAppends.js"

const batchesOf = (producerId: number, ...sequences: ReadonlyArray<number>) =>
  sequences.map((baseSequence) => {
    const builder = new RecordBatchBuilder()
    builder.append(1, "key", Buffer.from("the same"))
    return builder.finish({ producerId, baseSequence })
  })

it.live("a new owner appends only what the former had not stored, and refuses a try that was overtaken", () =>
  Effect.gen(function* () {
    const shard = yield* (yield* ShardEngine).open(
      { tenant: "t", topic: "t", partition: 0 },
      { durability: "fsync", cleanup: "delete" }
    )
    const [former, next] = [new ForwardedAppends(), new ForwardedAppends()]
    yield* former.append(shard, { batches: batchesOf(7, 0), attempt: 1 })
    yield* former.append(shard, { batches: batchesOf(8, 1), attempt: 1 })
    expect(yield* next.append(shard, { batches: batchesOf(7, 0, 1), attempt: 3, repeatedFrom: 0 })).toEqual([0, 2])
    expect(yield* Effect.isFailure(next.append(shard, { batches: batchesOf(7, 0, 1), attempt: 2 }))).toBe(true)
    expect(shard.endOffset()).toBe(3)
  }).pipe(Effect.provide(MemoryEngine.layer()))
)
