/**
 * Loads and stores of share partitions that have to wait for a place in their queue.
 */
import * as Latch from "effect/Latch"
import { MemoryAccount, AccountPool } from "@effectmq/network/budgets/AccountPool"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { shareSettings } from "../src/groups/groupConfigs.js"
import { limits } from "../src/limits.js"
import { AnswerMemory } from "../src/shares/AnswerMemory.js"
import { ShareCallQueue } from "../src/shares/ShareCallQueue.js"
import { SharePartition } from "../src/shares/SharePartition.js"
import type { Partition } from "../src/topics/Partition.js"

const settings = shareSettings(new Map())
const wish = {
  holder: "holder",
  recordsMax: 1,
  isExact: true,
  bytesMax: 1000,
  isFirst: true,
  freeBytes: () => 600,
  reserve: () => true
}

/** The partition has one record, and its calls wait for `runNext`. Every load finds that an operator has reset the group. */
const start = () => {
  const [shard, builder] = [new ManualShard(), new RecordBatchBuilder()]
  builder.append(0, undefined, Buffer.from("record"))
  shard.append(builder.finish(), () => {})
  shard.commit()
  const waiting: Array<Effect.Effect<unknown>> = []
  const share = new SharePartition({ shard, topic: {} } as unknown as Partition, {
    settings: () => settings,
    load: () => Effect.succeed({ isCurrent: false, state: { end: 0, runs: [] } }),
    store: () => Effect.succeed("stored"),
    run: (call) => void waiting.push(call),
    expireSoon: () => {},
    count: () => limits.shareRecordsMax,
    dropped: () => {},
    forget: () => {}
  })
  const runNext = () => Effect.runPromise(waiting.shift() ?? Effect.void)
  const enter = (user = {}) => {
    share.enter(user)
    onTestFinished(() => share.leave(user, "holder"))
    return share.beginLoad(settings)
  }
  return { enter, runNext, share, waiting }
}

it("consumers that come before a load begins share it", async () => {
  const { enter, runNext, share, waiting } = start()
  const loads = Array.from({ length: 200 }, () => enter())
  expect(waiting).toHaveLength(1)
  await runNext()
  await Effect.runPromise(Effect.all(loads))
  expect(share.needsLoad).toBe(false)
  enter()
  expect(waiting).toHaveLength(1)
})

it("an acknowledgement does not share a waiting store of the state that a load has replaced", async () => {
  const { enter, runNext, share, waiting } = start()
  const acquire = () => Effect.runPromise(share.acquire(wish, settings, Effect.void))
  const accept = () => share.acknowledge("holder", [{ from: 0, to: 1, outcome: "settle" }], settings) ?? Effect.void
  enter()
  await runNext()
  await acquire()
  enter()
  const before = accept()
  await runNext()
  await acquire()
  const after = accept()
  while (waiting.length > 0) await runNext()
  expect(await Effect.runPromise(Effect.all([before, after]))).toEqual(["fenced", "stored"])
})

it("only the consumer whose turn it is reserves memory for a read, and no more than is free", async () => {
  const { enter, runNext, share } = start()
  enter()
  await runNext()
  const [gate, { shard }] = [Latch.makeUnsafe(false), share.partition]
  const read = shard.read.bind(shard)
  const reading = vi.spyOn(shard, "read").mockImplementation((...given) => gate.whenOpen(read(...given)))
  const reserve = vi.fn((_: number) => true)
  const all = Array.from({ length: 50 }, () => Effect.runPromise(share.acquire({ ...wish, reserve }, settings, Effect.void)))
  await vi.waitUntil(() => reading.mock.calls.length > 0)
  expect(reserve.mock.calls).toEqual([[600]])
  gate.openUnsafe()
  await Promise.all(all)
})

it("a fetch reserves only what fits, and gives back what it does not need", () => {
  const account = new MemoryAccount([new AccountPool(() => 10_000)])
  const memory = new AnswerMemory(account)

  expect([memory.growTo(20_000), memory.growTo(8000), memory.freeBytes]).toEqual([false, true, 2000])
  memory.shrinkTo(5000)
  expect(account.bytes).toBe(5000)
})

it("a tenant whose calls do not end leaves places for other tenants", () => {
  const [queue, slow, other] = [new ShareCallQueue(), vi.fn(), vi.fn()]
  for (let call = 0; call < 1000; call++) queue.add("slow", "g", slow)
  queue.add("other", "g", other)
  expect([slow.mock.calls.length, other.mock.calls.length]).toEqual([limits.shareCallsMax, 1])
})
