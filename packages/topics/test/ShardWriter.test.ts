import { expect, it } from "@effect/vitest"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import { ShardWriter } from "../src/ShardWriter.js"

it.live("refuses only the item that exceeds the engine's limit by itself", () =>
  Effect.gen(function* () {
    const id = { tenant: "default", topic: "t", partition: 0 }
    const shard = yield* (yield* ShardEngine).open(id, { durability: "fsync", cleanup: "delete" })
    const sizes = [10, 5000, 3000, 3001, 20, 3002]
    const outcomesBySize = new Map<number, string | number>()
    yield* Effect.callback<void>((resume) => {
      const writer = new ShardWriter<number>(
        shard,
        systemTime,
        (builder, size) => builder.append(1, "key", Buffer.alloc(size)),
        (items, baseOffset, error) => {
          for (const [index, size] of items.entries()) outcomesBySize.set(size, error?.reason ?? baseOffset + index)
          if (outcomesBySize.size === sizes.length) resume(Effect.void)
        }
      )
      for (const size of sizes) writer.append(size)
    })
    expect(sizes.map((size) => outcomesBySize.get(size))).toEqual([0, "too-large", 1, 2, 3, 4])
    const stored: Array<number | undefined> = []
    for (const batch of (yield* shard.read(0, { bytesMax: 100_000 })).batches)
      forEachRecord(batch, ({ value }) => void stored.push(value?.length))
    expect(stored).toEqual([10, 3000, 3001, 20, 3002])
  }).pipe(Effect.provide(MemoryEngine.layer({ batchBytesMax: 4096 })))
)
