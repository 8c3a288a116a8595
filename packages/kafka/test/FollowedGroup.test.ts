/**
 * A follower's reads, with a replica and an owner that the test controls.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Watermarks } from "@effectmq/schemas/rpc/WatermarkRpcs"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it, onTestFinished, vi } from "vitest"
import type { Call } from "../src/requests/Api.js"
import { FollowedGroup } from "../src/fetch/replicas/FollowedGroup.js"
import { readFollowed } from "../src/fetch/replicas/readFollowed.js"
import { Redirects } from "../src/fetch/replicas/Redirects.js"

const topic = { tenant: "default", name: "orders", topicId: 7, engine: "file" } as Topic
const call = { session: { borrowedReads: [] } } as unknown as Call
const eventually = <A>(look: () => A) => expect.poll(look, { timeout: 20_000 })

/** The replica has three records, in a shard with the incarnation "a". */
const follow = async (watermarks: Watermarks) => {
  const shard = new ManualShard()
  for (let count = 0; count < 3; count++) {
    const builder = new RecordBatchBuilder()
    builder.append(0, undefined, Buffer.of(count))
    shard.append(builder.finish(), () => {})
  }
  shard.commit()
  const state = { watermarks, copy: { shard, incarnation: "a" }, ownerIndex: 0, isCurrent: true }
  const group = new FollowedGroup({
    replica: { appliedIndex: () => 0, isFollowedBy: () => false, open: () => Effect.void, copyOf: () => state.copy },
    askOwner: () => Effect.succeed({ appliedIndex: state.ownerIndex, partitions: [state.watermarks] }),
    isCurrent: () => state.isCurrent
  })
  const fiber = Effect.runFork(Effect.forever(group.round))
  onTestFinished(async () => void (await Effect.runPromise(Fiber.interrupt(fiber))))
  const partition = group.partitionOf(topic, 0, 0)
  await eventually(() => group.mustWait(partition, call)).toBe(false)
  const read = async (offset: number, isCommittedOnly = false) => {
    const found = await Effect.runPromise(readFollowed(partition, { offset, isCommittedOnly }, call, 1e6))
    return found?.batches.map((batch) => batchBaseOffset(batch)) ?? "sent back"
  }
  return { group, partition, read, state }
}

it("serves only what the leader has reported, and asks until that covers the replica", async () => {
  const { read, state } = await follow(["a", 0, 2, 1])
  expect([await read(0), await read(0, true), await read(3), await read(4)]).toEqual([[0, 1], [0], [], "sent back"])
  state.watermarks = ["a", 1, 5, 5]
  await eventually(() => read(1, true)).toEqual([1, 2])
  expect([await read(0), await read(4)]).toEqual(["sent back", []])
})

it("serves no earlier or later shard of the same name", async () => {
  expect(await (await follow(["b", 0, 3, 3])).read(0)).toBe("sent back")
  const { read, state } = await follow(["a", 0, 3, 3])
  state.copy.incarnation = "b"
  expect(await read(0)).toBe("sent back")
})

it("asks the owner again for a new connection", async () => {
  const { group, partition } = await follow(["a", 0, 3, 3])
  expect([group.mustWait(partition, {}), group.mustWait(partition, call)]).toEqual([true, false])
})

it("sends consumers back if the replica stops applying entries, and forgets a partition that has gone", async () => {
  const { group, read, state } = await follow(["a", 0, 2, 2])
  state.ownerIndex = 1
  await eventually(() => read(0)).toBe("sent back")
  state.isCurrent = false
  await eventually(() => group.isEmpty).toBe(true)
})

it("a leader keeps a returning consumer for a second, and ever longer while it makes no progress", () => {
  const [redirects, warn] = [new Redirects(), vi.fn()]
  let nowMs = 0
  const heldSeconds = (offset: number) => {
    const sinceMs = nowMs
    while (!redirects.tryRedirect("key", { offset, hasRecords: true }, nowMs, warn)) nowMs += 1000
    return (nowMs - sinceMs) / 1000
  }
  expect([0, 4, 4, 4, 4, 4, 4, 4, 4, 9, 9].map(heldSeconds)).toEqual([0, 1, 5, 10, 20, 40, 80, 160, 300, 1, 5])
  expect(warn).toHaveBeenCalledOnce()
})

it("asks about all partitions of one fetch in one call", async () => {
  const askedCounts: Array<number> = []
  const group = new FollowedGroup({
    replica: { appliedIndex: () => 0, isFollowedBy: () => false, open: () => Effect.void, copyOf: () => undefined },
    askOwner: (partitions) =>
      Effect.andThen(
        Effect.sync(() => askedCounts.push(partitions.length)),
        Effect.never
      ),
    isCurrent: () => true
  })
  const fiber = Effect.runFork(group.round)
  onTestFinished(async () => void (await Effect.runPromise(Fiber.interrupt(fiber))))
  for (const index of [0, 1, 2]) group.mustWait(group.partitionOf(topic, index, 0), call)
  await eventually(() => askedCounts).toEqual([3])
})
