/**
 * Groups whose assignment or deletion takes several turns of the event loop, and what may happen between those turns.
 */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { GroupCoordinator } from "../src/groups/GroupCoordinator.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"
import type { HeartbeatRequest, HeartbeatResult } from "../src/groups/core/Heartbeat.js"
import type { ModernGroup } from "../src/groups/core/ModernGroup.js"
import { topicIdOfKey } from "../src/groups/core/PartitionKey.js"
import { TurnTime } from "./support/TurnTime.js"

const range = (length: number) => Array.from({ length }, (_, at) => at)
const list = range(100).map((at) => ({ name: `t${at}`, topicId: at + 1, partitions: 1000 }))
const topics = { list: () => list, get: (name: string) => list[Number(name.slice(1))] }
const names = list.map(({ name }) => name)

const start = async (shard = new ManualShard(), known = topics) => {
  const time = new TurnTime()
  const coordinator = await Effect.runPromise(GroupCoordinator.open(shard, time, defaultGroupLimits, known))
  const turn = () => {
    time.endTick()
    shard.commit()
  }
  const settle = () => {
    while (time.pending + shard.waiting > 0) turn()
  }
  const beat = (memberId: string, fields: Partial<HeartbeatRequest> = {}) => {
    const client = { clientId: "c", clientHost: "/h", sessionTimeoutMs: 45_000, rebalanceTimeoutMs: 60_000 }
    const join = { type: "consumer", epoch: 0, instanceId: undefined, isFull: true, topicNames: names } as const
    const answers: Array<unknown> = []
    coordinator.modernHeartbeat("g", { ...client, ...join, memberId, owned: new Set(), ...fields }, (one) => answers.push(one))
    while (answers.length === 0) turn()
    return answers[0] as HeartbeatResult
  }
  const group = () => coordinator.group("g")?.modern as ModernGroup
  const targetOf = (memberId: string) => group().state.assignmentOf(memberId).target
  return { beat, coordinator, group, settle, shard, targetOf, time, turn }
}

it.each(["consumer", "share"] as const)("a large %s group answers a join before it has the new assignment", async (type) => {
  const { beat, settle } = await start()
  expect(beat("a", { type })).toMatchObject({ epoch: 1, assigned: [] })
  settle()
  const { assigned, epoch } = beat("a", { type, epoch: 1 })
  expect([epoch, assigned?.length]).toEqual([2, 100_000])
})

it("an assignment ends although members keep joining, and the next one has them", async () => {
  const { beat, group, settle, targetOf, time } = await start()
  let count = 0
  do beat(`m${count++}`)
  while (group().epochs.assignmentEpoch === 1 && count < 100)
  expect([group().epochs.assignmentEpoch, group().standing(), targetOf("m0").length]).toEqual([2, "assigning", 100_000])
  time.advance(1000)
  beat("m0", { epoch: 1 })
  settle()
  expect(group().epochs.assignmentEpoch).toBe(group().epochs.epoch)
  expect(range(count).every((at) => targetOf(`m${at}`).length >= Math.floor(100_000 / count))).toBe(true)
})

it("a static member that returns during an assignment gets its target", async () => {
  const { beat, group, settle, targetOf } = await start()
  beat("old", { instanceId: "i" })
  beat("old", { instanceId: "i", epoch: -2 })
  beat("new", { instanceId: "i" })
  expect(group().standing()).toBe("assigning")
  settle()
  expect([[...group().state.assignmentsById.keys()], targetOf("new").length]).toEqual([["new"], 100_000])
})

it("a member gets no topic that it has dropped during an assignment", async () => {
  const { beat, settle, targetOf } = await start()
  beat("a")
  beat("a", { epoch: 1, topicNames: ["t7"] })
  settle()
  expect([...new Set(targetOf("a").map(topicIdOfKey))]).toEqual([8])
})

it("the next coordinator repeats an assignment that was not finished", async () => {
  const first = await start()
  first.beat("a")
  first.coordinator.close()
  first.settle()
  const { beat, group, settle } = await start(first.shard.afterCrash(0))
  expect([group().standing(), beat("a", { epoch: 1 }).assigned]).toEqual(["assigning", []])
  settle()
  expect(beat("a", { epoch: 1 }).assigned).toHaveLength(100_000)
})

const committed = { offset: 1, leaderEpoch: -1, metadata: "", committedMs: 1 }
const commits = names.slice(0, 20).flatMap((topic) => range(1000).map((partition) => ({ topic, partition, committed })))

const startRemoval = async () => {
  const world = await start()
  for (let at = 0; at < commits.length; at += 1000) world.coordinator.storeOffsets("g", commits.slice(at, at + 1000), () => {})
  world.settle()
  const answers: Array<unknown> = []
  world.coordinator.remove("g", (error) => answers.push(error))
  world.coordinator.whenWritten("g", () => answers.push("written"))
  world.turn()
  expect(answers).toEqual([])
  return { ...world, answers }
}

it("a group with many offsets is deleted in several turns", async () => {
  const { answers, coordinator, settle, shard } = await startRemoval()
  settle()
  expect([answers, coordinator.size, (await start(shard.afterCrash(0))).coordinator.size]).toEqual([[undefined, "written"], 0, 0])
})

it("an offset that is committed during the deletion of its group stays", async () => {
  const { answers, coordinator, settle, shard } = await startRemoval()
  coordinator.storeOffsets("g", commits.slice(-1), () => {})
  settle()
  expect(answers).toEqual([undefined, "written"])
  for (const one of [coordinator, (await start(shard.afterCrash(0))).coordinator])
    expect(one.group("g")?.offsets.places()).toEqual([{ topic: "t19", partition: 999 }])
})

it("an idle group does not keep an outdated list of all topics alive", async () => {
  let current = [...list]
  const outdated = new WeakRef(current)
  const { beat, settle, targetOf } = await start(undefined, { ...topics, list: () => current })
  beat("a", { topicNames: ["t0"] })
  settle()
  current = list
  await new Promise((resolve) => setImmediate(resolve))
  setFlagsFromString("--expose-gc")
  runInNewContext("gc")()
  expect([outdated.deref()?.length, targetOf("a").length]).toEqual([undefined, 1000])
})
