/** The stored filters cover another group's persistent subscriptions after every write, so that a crash at any point loses no message. */
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { Barrier } from "../src/cluster/core/Barrier.js"
import { storedKind } from "../src/cluster/core/OwnRoutes.js"
import { PeerTable, RouteSource } from "../src/cluster/core/PeerTable.js"
import { OfflineFilters } from "../src/cluster/routes/OfflineFilters.js"
import type { PeerGroup } from "../src/cluster/PeerGroup.js"
import { PeerStore } from "../src/cluster/PeerStore.js"
import { World } from "./support/World.js"

const groupId = 2
const groupThatIs = (isOffline: boolean, isSynced = true) => ({ groupId, hasSubscribers: true, isOffline, isSynced }) as PeerGroup
const [online, offline] = [groupThatIs(false), groupThatIs(true)]

/** A store with many rows pauses by the clock while it opens. It opens synchronously on any machine if the clock stands still. */
const withoutPauses = <A>(work: () => A): A => {
  const clock = vi.spyOn(performance, "now").mockReturnValue(0)
  try {
    return work()
  } finally {
    clock.mockRestore()
  }
}

/** Group 2 has persistent subscriptions to `filters`. */
const starting = (filters: ReadonlyArray<string>, shard = new ManualShard()) => {
  const { space, time } = World.make()
  const open = (from: ManualShard) => withoutPauses(() => Effect.runSync(PeerStore.open(from, time, () => "log")))
  const [store, routes, barrier, source] = [open(shard), new PeerTable(), new Barrier(), new RouteSource(groupId)]
  for (const filter of filters) routes.set(source, filter, storedKind)
  store.setPosition(groupId, [0, 0])
  const offlineFilters = new OfflineFilters(space, store, routes, barrier)
  const durable = () => Array.from(open(shard.afterCrash(0)).filters(), ([, filter]) => filter).sort()
  /** Commits one write after the other, and returns the filters that a restart would find after each. */
  const commitAll = () => {
    const states: Array<ReadonlyArray<string>> = []
    for (time.endTick(); shard.waiting > 0; time.endTick()) {
      shard.commit(1)
      states.push(durable())
    }
    return states
  }
  return { barrier, commitAll, durable, offlineFilters, shard, time }
}

it("stores only # for an online group, and holds the confirmation of its routes until that is durable", () => {
  const { barrier, commitAll, offlineFilters } = starting(["a", "b"])
  let isConfirmed = false
  offlineFilters.follow(online)
  barrier.wait(() => (isConfirmed = true))
  expect(isConfirmed).toBe(false)
  expect([commitAll().at(-1), isConfirmed]).toEqual([["#"], true])
})

it("removes # only after an offline group's filters are durable, and those only after # is back", () => {
  const { commitAll, offlineFilters } = starting(["a", "b"])
  offlineFilters.follow(online)
  commitAll()
  offlineFilters.follow(offline)
  expect(commitAll()).toEqual([
    ["#", "a", "b"],
    ["a", "b"]
  ])
  offlineFilters.follow(online)
  expect(commitAll()).toEqual([["#", "a", "b"], ["#"]])
})

it("keeps # through all rounds of a long list", () => {
  const filters = Array.from({ length: 4500 }, (_, index) => `devices/${index}`)
  const { commitAll, offlineFilters } = starting(filters)
  offlineFilters.follow(online)
  commitAll()
  offlineFilters.follow(offline)
  const states = commitAll()
  expect(states.length).toBeGreaterThan(3)
  expect(states.filter((state) => !state.includes("#"))).toEqual([filters.sort()])
})

it("keeps # if the group returns before its filters are durable, or has subscribed to #", () => {
  const returning = starting(["a"])
  for (const group of [online, offline, online]) {
    returning.shard.commit()
    returning.offlineFilters.follow(group)
    returning.time.endTick()
  }
  expect(returning.commitAll()).toEqual([["#", "a"], ["#"]])

  const { commitAll, durable, offlineFilters } = starting(["#", "a"])
  for (const group of [online, offline]) {
    offlineFilters.follow(group)
    commitAll()
  }
  expect(durable()).toEqual(["#", "a"])
})

it.each([
  ["only the matching messages if its filters were stored", [online, offline], [], 1],
  ["every message if its outage was not seen", [online], [groupId], 0]
])("after a restart, keeps for an offline group %s", (_, before, unknown, filterCount) => {
  const first = starting(["a"])
  for (const group of before) {
    first.offlineFilters.follow(group)
    first.commitAll()
  }
  const { offlineFilters } = starting([], first.shard.afterCrash(0))
  offlineFilters.follow(groupThatIs(true, false))
  expect([[...offlineFilters.unknown], offlineFilters.table.size]).toEqual([unknown, filterCount])
})

it("after a restart, has the routes of an offline group before it joins, and drops them when the group returns", () => {
  const first = starting(["a", "b/#"])
  for (const group of [online, offline]) {
    first.offlineFilters.follow(group)
    first.commitAll()
  }
  const { commitAll, offlineFilters } = starting([], first.shard.afterCrash(0))
  const added = vi.spyOn(offlineFilters.table, "set")
  offlineFilters.follow(groupThatIs(true, false))
  expect([offlineFilters.table.size, added.mock.calls.length]).toEqual([2, 0])
  offlineFilters.follow(groupThatIs(false, false))
  commitAll()
  expect([offlineFilters.table.size, [...offlineFilters.unknown]]).toEqual([0, [groupId]])
})

const manyFilters = Array.from({ length: 300 }, (_, index) => `devices/${index}`)

/** This group is cut off while group 2 is offline. Each look at the clock takes a millisecond, so a step has a fixed number of filters. */
const cutOff = () => {
  const { commitAll, offlineFilters } = starting(manyFilters)
  for (const group of [online, offline]) {
    offlineFilters.follow(group)
    commitAll()
  }
  let nowMs = 0
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => clock.mockRestore())
  offlineFilters.follow(groupThatIs(true, false))
  return offlineFilters
}

it("when cut off itself, loads an offline group's routes in steps, and keeps every message for it until then", async () => {
  const offlineFilters = cutOff()
  const { table, unknown } = offlineFilters
  offlineFilters.follow(groupThatIs(true, false))
  for (let before = 0, turns = 0; turns < manyFilters.length; turns++) {
    expect(table.size - before).toBeLessThan(50)
    if (table.size < manyFilters.length) expect([...unknown]).toEqual([groupId])
    before = table.size
    await new Promise(setImmediate)
  }
  expect([table.size, [...unknown]]).toEqual([manyFilters.length, []])
})

it("stops loading when the offline group returns, and goes on keeping every message for it", async () => {
  const offlineFilters = cutOff()
  offlineFilters.follow(groupThatIs(false, false))
  const added = vi.spyOn(offlineFilters.table, "set")
  for (const _ of manyFilters) await new Promise(setImmediate)
  expect([added.mock.calls.length, [...offlineFilters.unknown]]).toEqual([0, [groupId]])
})

it("removes all filters of a group that has left the cluster", () => {
  const { commitAll, offlineFilters } = starting(["a"])
  offlineFilters.follow(online)
  commitAll()
  offlineFilters.remove(groupId)
  expect(commitAll().at(-1)).toEqual([])
})

it.each([
  ["the same outage", "2@100", []],
  ["a later outage, before which the group may have granted subscriptions", "2@900", [groupId]]
])("after a restart during %s, decides whether the stored filters are complete", (_, outage, unknown) => {
  const first = starting(["a"])
  for (const group of [online, { ...offline, outage: "2@100" } as PeerGroup]) {
    first.offlineFilters.follow(group)
    first.commitAll()
  }
  const { offlineFilters } = starting([], first.shard.afterCrash(0))
  offlineFilters.follow({ ...groupThatIs(true, false), outage } as PeerGroup)
  expect([...offlineFilters.unknown]).toEqual(unknown)
})
