/**
 * Topics that are deleted in quick succession share one pass over the groups.
 */
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { GroupOffsets } from "../src/groups/core/GroupOffsets.js"
import { GroupCoordinator } from "../src/groups/GroupCoordinator.js"

const range = (length: number) => Array.from({ length }, (_, at) => at)

const start = async () => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const open = () => Effect.runPromise(GroupCoordinator.open(shard, time))
  const coordinator = await open()
  const store = () => {
    time.endTick()
    shard.commit()
  }
  const commit = (groupId: string, topic: string, partition = 0) => {
    const committed = { offset: 1, leaderEpoch: -1, metadata: "", committedMs: time.nowMs() }
    coordinator.storeOffsets(groupId, [{ topic, partition, committed }], () => {})
    store()
  }
  const storedAfterPause = async () => {
    time.advance(1000)
    store()
    const groups = [...(await open()).groups()]
    return groups.flatMap(({ classic, offsets }) =>
      offsets.places().map((one) => `${classic.groupId} ${one.topic}/${one.partition}`)
    )
  }
  return { commit, coordinator, storedAfterPause }
}

it("the deletion of 20 topics takes two passes, and no offset of theirs is visible meanwhile", async () => {
  const { commit, coordinator, storedAfterPause } = await start()
  for (const at of range(21)) commit(`g${at}`, `t${at}`)
  const visits = vi.spyOn(GroupOffsets.prototype, "topics")
  onTestFinished(() => visits.mockRestore())
  for (const at of range(20)) coordinator.forgetTopicsNamed(new Set([`t${at}`]))
  expect(visits).toHaveBeenCalledTimes(21)
  expect(coordinator.group("g19")?.offsets.isEmpty).toBe(true)
  expect(await storedAfterPause()).toEqual(["g20 t20/0"])
})

it("a delayed pass keeps the offsets of a new topic of the same name, unless that was deleted too", async () => {
  const { commit, coordinator, storedAfterPause } = await start()
  for (const groupId of ["idle", "active"]) for (const topic of ["once", "twice"]) commit(groupId, topic)
  coordinator.forgetTopicsNamed(new Set(["other"]))
  coordinator.forgetTopicsNamed(new Set(["once", "twice"]))
  for (const topic of ["once", "twice"]) commit("active", topic, 1)
  coordinator.forgetTopicsNamed(new Set(["twice"]))
  expect(await storedAfterPause()).toEqual(["active once/1"])
})
