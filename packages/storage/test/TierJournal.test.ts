import { readFileSync } from "node:fs"
import { linesOf, shardOf } from "@effectmq/testing/fakes/goldenRecords"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { runOf } from "../src/objects/Run.js"
import { forget, put, start, TierJournal } from "../src/tier/TierJournal.js"

const golden = readFileSync(new URL("../../../schemas/golden/state-tier-1.txt", import.meta.url), "utf8")
const name = "default/a@b/0"
const one = runOf(["one", 0, 900, 64, 0, 10, 1_700_000_000_000])
const load = (lines: string) => Effect.runSync(new TierJournal(shardOf(lines), () => 0).load)

it("writes and reads the golden records", () => {
  const shard = new ManualShard()
  const changes = [
    put(name, "there", one),
    put(name, "coming", runOf(["two", 0, 800, 64, 10, 20, -1])),
    put(name, "going", runOf(["three", 0, 700, 64, 20, 30, Number.NEGATIVE_INFINITY])),
    start(name, 4),
    forget(name, "two")
  ]
  Effect.runFork(new TierJournal(shard, () => 0).write(changes))
  return expect
    .poll(() => {
      shard.commit()
      return [linesOf(shard), [...load(golden)]]
    })
    .toEqual([golden, [[name, { startOffset: 4, runs: [one], leftovers: ["three"], abandoned: [] }]]])
})

it("does not take an object in an unknown state for one that may be removed", () => {
  expect(() => load(`${name}@one\t["frozen","one",0,900,64,0,10,1]`)).toThrow("the field 0 is missing or invalid")
})
