import { expect, it } from "@effect/vitest"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import { ForkTable } from "../src/partitions/ForkTable.js"
import { NameOwners } from "../src/deletion/NameOwners.js"

class DamagedShard extends ForwardingShard {
  override read() {
    return Effect.fail(definiteError({ reason: "corrupt", message: "a bad segment" }))
  }
}

/** Each table has one row. `counts` opens the tables, and returns their numbers of rows or their errors. */
const withTables = Effect.gen(function* () {
  const sound = yield* MemoryEngine.make()
  yield* (yield* NameOwners.open(sound)).store([["default/orders", { history: "h", topicId: 1 }]])
  yield* new ForkTable(sound).store("1/0", { forks: [], rewinds: 1 })
  const open: ShardEngineService["open"] = (id, options) =>
    Effect.map(sound.open(id, options), (shard) => new DamagedShard(shard, id))
  const counts = (engine: ShardEngineService) => {
    const forks = new ForkTable(engine, 3)
    return Effect.all([
      Effect.catch(
        Effect.map(NameOwners.open(engine, 3), ({ byKey }) => byKey.size),
        Effect.succeed
      ),
      Effect.catch(
        Effect.map(forks.load(), () => [...forks.keys()].length),
        Effect.succeed
      )
    ])
  }
  return { counts, damaged: { ...sound, open }, sound }
})

const closed = { reason: "corrupt", message: expect.stringMatching(/a bad segment.*discard-(topics|histories)-3/) }

it.live("keeps damaged tables closed, so that a repair brings their rows back", () =>
  Effect.gen(function* () {
    const { counts, damaged, sound } = yield* withTables
    expect(yield* counts(damaged)).toMatchObject([closed, closed])
    expect(yield* counts(sound)).toEqual([1, 1])
  })
)

it.live("discards only the damaged table that the operator has named", () =>
  Effect.gen(function* () {
    const { counts, damaged } = yield* withTables
    const requests = new Set(["discard-histories-3", "discard-topics-4", "discard-journal-3"])
    const { all } = ShardEngines.make([{ ...damaged, takeDiscardRequest: (name) => requests.delete(name) }], Effect.runFork)
    expect(yield* counts(all[0])).toMatchObject([closed, 0])
  })
)
