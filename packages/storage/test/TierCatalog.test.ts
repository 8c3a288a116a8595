import { readFileSync } from "node:fs"
import { linesOf, shardOf } from "@effectmq/testing/fakes/goldenRecords"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { runOf } from "../src/objects/Run.js"
import {
  begin,
  belongsTo,
  encodeChanges,
  forgetObject,
  type ObjectRow,
  putKeepers,
  putObject,
  putStart,
  putStoreMark,
  TierCatalog
} from "../src/tier/shared/TierCatalog.js"

const golden = readFileSync(new URL("../../../schemas/golden/state-shared-tier-1.txt", import.meta.url), "utf8")
const shard = "default/a/0"
const rowOf = (object: string, state: ObjectRow["state"]): ObjectRow => ({
  state,
  lineage: 2,
  born: 7,
  shard,
  run: runOf([object, 0, 900, 64, 0, 10, 1_700_000_000_000]),
  generation: 1,
  atMs: 1_700_000_001_000
})

const load = (lines: string): TierCatalog => {
  const catalog = new TierCatalog(() => {})
  for (const batch of Effect.runSync(shardOf(lines).read(0, { bytesMax: 100_000 })).batches) catalog.decode(batch)()
  return catalog
}

it("writes and reads the golden records", () => {
  const rows = [rowOf("one", "there"), rowOf("two", "going"), rowOf("three", "abandoned"), rowOf("four", "coming")]
  const start = { lineage: 2, born: 7, offset: 4 }
  const mark = "marks/1-0123456789abcdef"
  const stored = new ManualShard()
  const changes = [
    begin,
    putStoreMark(mark),
    putKeepers(["0123456789abcdef"]),
    ...rows.map(putObject),
    putStart(shard, start),
    forgetObject(rows[1])
  ]
  stored.append(encodeChanges(changes, 0), () => {})
  stored.commit()
  expect(linesOf(stored)).toBe(golden)
  const catalog = load(golden)
  expect([catalog.isBegun, catalog.keepers, catalog.rowsByShard.get(shard)?.start]).toEqual([true, ["0123456789abcdef"], start])
  expect(catalog.storeMark).toBe(mark)
  expect([...(catalog.rowsByShard.get(shard)?.objects.values() ?? [])]).toEqual([rows[0], rows[2], rows[3]])
  expect([...catalog.givenUpByKey.values()]).toEqual([rows[2]])
})

it("does not take an object in an unknown state for one that may be deleted", () => {
  expect(() => load(golden.replace('"there"', '"frozen"'))).toThrow("state")
})

it("gives a row only to the shard that it was written for, also in a later journal", () => {
  const shards = [
    { lineage: 2, born: 7 },
    { lineage: 2, born: 9 },
    { lineage: -1, born: 0 },
    { lineage: 5, born: 0 },
    { lineage: 5, born: 7 },
    undefined
  ]
  expect(shards.map((one) => belongsTo({ lineage: 2, born: 7 }, one))).toEqual([true, false, true, true, false, false])
})
