import { readFileSync } from "node:fs"
import { linesOf, shardOf } from "@effectmq/testing/fakes/goldenRecords"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { type Cursor, Cursors } from "../src/consumers/Cursors.js"

const golden = readFileSync(new URL("../../../schemas/golden/state-cursors-1.txt", import.meta.url), "utf8")
const place = { group: "billing:eu", topic: "orders", topicId: 7 }
const state = { end: 42, runs: [{ from: 38, to: 40, deliveryCount: 2 }] }

it("writes the golden records", () => {
  const shard = new ManualShard()
  const cursors = Effect.runSync(Cursors.open(shard))
  const first = Object.assign(cursors.findOrAdd({ ...place, partition: 0 }) as Cursor, { state })
  const locked = Object.assign(cursors.findOrAdd({ ...place, partition: 1 }) as Cursor, { lockedBy: "10.0.0.1@7" })
  const gone = cursors.findOrAdd({ group: "gone", topic: "t", topicId: 8, partition: 0 }) as Cursor
  for (const cursor of [first, locked, gone]) cursors.saveLazily(cursor)
  cursors.flush()
  cursors.remove(gone)
  cursors.saveLazily(gone)
  cursors.flush()
  shard.commit()
  expect(linesOf(shard)).toBe(golden)
})

it("reads the golden records", () => {
  const cursors = Effect.runSync(Cursors.open(shardOf(golden + golden)))
  expect([...cursors.groups()]).toEqual([place.group])
  expect(cursors.of(place.group)).toMatchObject([
    { ...place, partition: 0, state, lockedBy: undefined },
    { ...place, partition: 1, state: { end: -1, runs: [] }, lockedBy: "10.0.0.1@7" }
  ])
})
