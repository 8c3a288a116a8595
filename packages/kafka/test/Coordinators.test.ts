/**
 * Offsets that are being written when their topic is deleted or their shard group leaves, and the producer ids of a group that begins anew.
 */
import { liveOf } from "@effectmq/schemas/config/Live"
import { soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import { expect, it } from "vitest"
import { GroupCoordinator } from "../src/groups/GroupCoordinator.js"
import type { Group } from "../src/groups/Group.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"
import { Coordinators } from "../src/groups/Coordinators.js"
import { activatePartitions } from "../src/topics/PartitionGroup.js"
import { defaultProducerLimits } from "../src/producers/ProducerSequences.js"

const nobody = { memberId: "", instanceId: undefined, generation: -1 }
const commits = [{ topic: "t", partition: 0, committed: { offset: 1000, leaderEpoch: -1, metadata: "", committedMs: 1 } }]

const start = async () => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const topic = { name: "t", topicId: 1, partitions: 1 }
  const topics = { get: () => topic, list: () => [topic] }
  const coordinator = await Effect.runPromise(GroupCoordinator.open(shard, time, defaultGroupLimits, topics))
  const host = { coordinator, ownership: soleOwnership, waiting: new Set<() => void>() }
  const groups = new Coordinators(
    () => host,
    () => [host]
  )
  const store = () => {
    time.endTick()
    shard.commit()
  }
  return { groups, host, store, topic }
}

it("an offset that is being written when its topic is deleted does not apply to the next topic of that name", async () => {
  const { groups, host, store, topic } = await start()
  expect(groups.commit("g", nobody, commits, () => {})).toBeUndefined()
  topic.topicId = 2
  host.coordinator.forgetTopics((name) => name === "t")
  store()
  expect(groups.group("g")?.offsets.get("t", 0)).toBeUndefined()
})

it("every request that waits for a write is answered once when the shard group leaves", async () => {
  const { groups, host, store } = await start()
  const answers: Array<string> = []
  const done = (name: string) => (error?: StorageError) => void answers.push(`${name} ${error?.reason ?? "done"}`)
  groups.commit("g", nobody, commits, done("first"))
  store()
  expect(groups.commit("other", { ...nobody, generation: 3 }, commits, done("refused"))).toBe("illegalGeneration")
  expect(host.waiting.size).toBe(0)

  groups.commit("g", nobody, commits, done("commit"))
  groups.storeOffsets("g", commits, done("store"))
  groups.removeOffsets(groups.group("g") as Group, commits, done("removeOffsets"))
  groups.remove("g", done("remove"))
  groups.whenWritten("g", done("whenWritten"))
  for (const refuse of host.waiting) refuse()
  host.coordinator.close()
  store()
  expect(answers).toEqual([
    "first done",
    "commit not-owner",
    "store not-owner",
    "removeOffsets not-owner",
    "remove not-owner",
    "whenWritten done"
  ])
})

it("a shard group that has lost its data does not give its former producer ids again", async () => {
  const firstIdIn = (epoch: number) =>
    activatePartitions({ groupId: 2, epoch, isLost: () => false } as ActiveGroup, "memory", liveOf(defaultProducerLimits)).pipe(
      Effect.flatMap((group) => group.producers("default")),
      Effect.flatMap((store) => store.giveProducerId),
      Effect.scoped,
      Effect.provide(ShardEngines.layer({}))
    )
  const ids = await Effect.runPromise(Random.withSeed(Effect.forEach([0, 1, 5], firstIdIn), 1))
  expect(new Set(ids).size).toBe(3)
  expect(ids.map((id) => Math.floor(id / 2 ** 32))).toEqual([2, 2, 2])
})
