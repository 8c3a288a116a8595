import { readFileSync } from "node:fs"
import { linesOf, shardOf } from "@effectmq/testing/fakes/goldenRecords"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { PeerStore } from "../src/cluster/PeerStore.js"
import { World } from "./support/World.js"

it("a write that was refused does not undo a newer one when it is tried again", () => {
  const { time } = World.make()
  const shard = new ManualShard()
  const open = () => Effect.runSync(PeerStore.open(shard, time, () => "log"))
  const store = open()
  store.heardFrom = [1]
  time.endTick()
  shard.fail()
  store.heardFrom = [2]
  time.endTick()
  shard.commit()
  let isWritten = false
  store.whenWritten(() => {
    isWritten = true
  })
  time.advance(1000)
  time.endTick()
  shard.commit()
  expect([open().heardFrom, isWritten]).toEqual([[2], true])
})

const golden = readFileSync(new URL("../../../schemas/golden/state-peers-1.txt", import.meta.url), "utf8")

it("writes the golden records", () => {
  const shard = new ManualShard()
  const store = Effect.runSync(PeerStore.open(shard, World.make().time, () => "k3x9", "restored-7"))
  store.setFilter(2, "sensors/+/ü", [4, 0])
  store.setPosition(2, [5, 1])
  store.heardFrom = [9, 3]
  store.setHeard(2, { log: "p0q1", positions: [6, 2], ahead: [[0, 8]] })
  store.setHeard(3, { log: "z7", positions: [0, 0] })
  store.setFilter(2, "sensors/+/ü", undefined)
  store.flush()
  shard.commit()
  expect(linesOf(shard)).toBe(golden.replace(/^copied\/.*\n/m, ""))
})

const goldenWills = readFileSync(new URL("../../../schemas/golden/state-peers-wills-1.txt", import.meta.url), "utf8")

const openWithWills = (shard: Parameters<typeof PeerStore.open>[0], history: string) =>
  Effect.runSync(PeerStore.open(shard, World.make().time, () => "k3x9", history))

it("writes and reads the golden records of wills", () => {
  const shard = new ManualShard()
  const store = openWithWills(shard, "first")
  store.wills.add(2, "plant/ü", 1798700000000)
  store.wills.add(3, "gone", 7)
  store.wills.remove(3, "gone", 7)
  store.flush()
  shard.commit()
  expect(linesOf(shard)).toBe(goldenWills)
  expect([...openWithWills(shardOf(goldenWills), "first").wills.all()]).toEqual([[2, "plant/ü", 1798700000000]])
})

it("discards the records of wills after a restore", () => {
  expect([...openWithWills(shardOf(goldenWills), "restored").wills.all()]).toEqual([])
})

it("reads the golden records", () => {
  const store = Effect.runSync(PeerStore.open(shardOf(`${golden}filter/3/a\t[1]`), World.make().time, () => "new", "restored-7"))
  expect([store.log, [...store.filters()], store.position(2), store.heardFrom]).toEqual(["k3x9", [[3, "a", [1]]], [5, 1], [9, 3]])
  expect([store.heard(2), store.heard(3)]).toEqual([
    { log: "p0q1", positions: [6, 2], ahead: [[0, 8]] },
    { log: "z7", positions: [0, 0] }
  ])
})

it("removes the position of a copy of retained messages that an earlier release has stored", () => {
  const shard = shardOf(golden)
  const store = openWithWills(shard, "restored-7")
  store.removeCopied(2)
  store.flush()
  shard.commit()
  expect(linesOf(shard).slice(golden.length)).toMatch(/^copied\/2\s*$/)
})
