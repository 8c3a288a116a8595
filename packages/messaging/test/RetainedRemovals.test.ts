import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { StateTable } from "@effectmq/eventsource/tables/StateTable"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { RemovalBudget, type RemovalLimits, type RemovalNeed, Removals } from "../src/retained/Removals.js"
import { Message } from "../src/messages/Message.js"
import { appendMessage, appendRemoval } from "../src/messages/MessageRecord.js"
import { Retained } from "../src/retained/Retained.js"

const message = (payload: string, atMs: number, topic = "t") =>
  new Message(topic, Buffer.from(payload), 0, payload.length, 1, true, undefined, atMs, 0, "publisher", undefined)

/** Changes of another node. */
const changes = (...messages: ReadonlyArray<Message>) => {
  const builder = new RecordBatchBuilder()
  for (const one of messages) {
    if (one.payload.length === 0) appendRemoval(builder, one.topic, one.publishedAtMs)
    else appendMessage(builder, one)
  }
  return builder.finish()
}

const limits = { messagesMax: 10, bytesMax: 1000, payloadBytesMax: 100 }
const hourMs = 3_600_000

const open = (more: RemovalLimits = {}, shard = new ManualShard(), time = new ManualTime()) =>
  Effect.runSync(Retained.open(shard, time, { ...limits, ...more }, true))

/** Opens what the shard has from an offset on, as after a compaction. */
const restart = async (
  retained: Retained,
  shard: ManualShard,
  { from = 0, outageSinceMs }: { from?: number; outageSinceMs?: number } = {}
) => {
  retained.flush()
  shard.commit()
  const stored = shard.afterCrash(0)
  await Effect.runPromise(stored.trim(from))
  return Effect.runPromise(Retained.open(stored, new ManualTime(), retained.limits, true, outageSinceMs))
}

const valueOf = (retained: Retained) => retained.get("t")?.message.payload.toString()

it.each([
  ["a client", (retained: Retained) => retained.publish(message("", 20), undefined)],
  ["an operator", (retained: Retained) => retained.delete("t")],
  ["another node", (retained: Retained) => retained.merge(changes(message("", 20)))]
])("what %s removed does not come back with the older copy of a node that was away", (_, remove) => {
  const retained = open()
  retained.publish(message("old", 10), undefined)
  remove(retained)
  retained.merge(changes(message("old", 10)))
  expect(valueOf(retained)).toBeUndefined()
  retained.merge(changes(message("new", 21)))
  expect(valueOf(retained)).toBe("new")
})

it("a copy that the store has already is not written again", () => {
  const shard = new ManualShard()
  const retained = open({}, shard)
  for (let round = 0; round < 2; round++) {
    retained.merge(changes(message("once", 10)))
    retained.flush()
  }
  expect(shard.endOffset()).toBe(1)
})

it("a publish after a removal is newer than that, whatever the clocks say", () => {
  const retained = open()
  retained.merge(changes(message("", 20)))
  expect(retained.asNewest(message("new", 5)).publishedAtMs).toBe(21)
})

it("a burst of publishes does not carry a topic's time into the future, where it would win a later handover", () => {
  const retained = open()
  for (let count = 0; count < 5000; count++) retained.replace(message(`value ${count}`, 10), () => {})
  expect(valueOf(retained)).toBe("value 4999")
  retained.merge(changes(message("from the next owner", 12)))
  expect(valueOf(retained)).toBe("from the next owner")
})

it("the stores of a process share one limit, and forget removals only when no older copy can arrive", () => {
  const budget = new RemovalBudget()
  let need: RemovalNeed = "outage"
  const stores = Array.from({ length: 4 }, () => open().removals as Removals)
  for (const store of stores) store.share(budget, () => need)
  const [first, second, third] = stores
  const fill = (store: Removals, mebibytes: number) => {
    // Only the length of a topic counts, so this one needs no memory.
    for (let at = 0; at < mebibytes; at++) store.add({ length: 1024 * 1024 } as string, 1)
  }
  const areFull = () => stores.map(({ isFull }) => isFull)
  first.add("oldest", 1)
  fill(first, 150)
  fill(second, 100)
  expect(areFull()).toEqual([true, false, false, false])
  fill(third, 10)
  expect(areFull()).toEqual([true, true, true, false])
  need = "handover"
  first.trim()
  expect([first.atMs("oldest"), ...areFull()]).toEqual([1, false, false, false, false])
  need = "none"
  for (let round = 0; round < 20; round++) for (const store of stores) store.trim()
  expect(budget.sizeBytes).toBeLessThan(64 * 1024 * 1024)
})

it.each([
  { mebibytes: 128, more: {} },
  { mebibytes: 16, more: { processRemovalsBytesMax: 1024 } }
])("a removal is refused and displaces no other once $mebibytes MiB of them are needed", ({ mebibytes, more }) => {
  const retained = open(more)
  const removals = retained.removals as Removals
  removals.share(new RemovalBudget(), () => "outage")
  removals.add("oldest", 1)
  for (let at = 0; at < mebibytes; at++) removals.add({ length: 1024 * 1024 } as string, 1)
  expect([retained.replace(message("", 20), () => {}), removals.atMs("oldest")]).toEqual([false, 1])
})

it.each([false, true])(
  "the deletion of an old message outlasts an outage, and removes no newer message (restart: %s)",
  async (restarts) => {
    const [shard, time] = [new ManualShard(), new ManualTime()]
    const outageSinceMs = time.nowMs()
    let retained = open({ removalsBytesMax: 0 }, shard, time)
    retained.publish(message("old", 10), undefined)
    retained.delete("t")
    if (restarts) retained = await restart(retained, shard)
    retained.removals?.share(
      new RemovalBudget(),
      () => "outage",
      () => outageSinceMs
    )
    retained.sweep()
    retained.merge(changes(message("old", 10)))
    expect(valueOf(retained)).toBeUndefined()
    retained.merge(changes(message("of a new tenant", 20)))
    expect(valueOf(retained)).toBe("of a new tenant")
  }
)

it.each([
  { need: "outage", kept: ["t"] },
  { need: "handover", kept: ["before", "t"] },
  { need: "none", kept: [] }
] as const)("the removals that are needed are written again before their tombstones expire ($need)", async ({ kept, need }) => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const retained = open({}, shard, time)
  const sinceMs = time.nowMs()
  retained.removals?.share(
    new RemovalBudget(),
    () => need,
    () => (need === "outage" ? sinceMs : 0)
  )
  retained.publish(message("", sinceMs - 1, "before"), () => {})
  retained.publish(message("", sinceMs), () => {})
  let from = 0
  for (let hours = 0; hours < 48; hours++) {
    retained.sweep()
    retained.flush()
    shard.commit()
    if (hours === 24) from = shard.endOffset()
    time.advance(hourMs)
  }
  expect(shard.endOffset()).toBeLessThanOrEqual(2 + 8 * kept.length)
  const restarted = await restart(retained, shard, { from })
  expect([...restarted.contents()]).toEqual(kept.map((topic) => [topic, topic === "t" ? sinceMs : sinceMs - 1]))
})

it("a replay in an outage keeps all removals of the outage, and limits the earlier ones", async () => {
  const shard = new ManualShard()
  const retained = open({ removalsBytesMax: 2 * 1024 * 1024 }, shard)
  const topicOf = (at: number) => String(at).padEnd(60_000 + at, "x")
  for (let at = 0; at < 500; at++) retained.publish(message("", at < 200 ? 1 : hourMs, topicOf(at)), () => {})
  const { removals } = await restart(retained, shard, { outageSinceMs: hourMs })
  expect([removals?.atMs(topicOf(0)), removals?.atMs(topicOf(200))]).toEqual([undefined, hourMs])
  expect(removals?.forgottenCount).toBe(0)
  const beyondLimit = (await restart(retained, shard, { outageSinceMs: 1 })).removals
  expect([0, 499].map((at) => beyondLimit?.atMs(topicOf(at)))).toEqual([undefined, hourMs])
  expect(beyondLimit?.forgottenCount).toBeGreaterThan(0)
})

it("the stores of a process share one allowance for renewals, and a store whose writes are refused renews nothing", () => {
  const [budget, time] = [new RemovalBudget(), new ManualTime()]
  const shards = [new ManualShard(), new ManualShard(), new ManualShard()]
  const stores = shards.map((shard) => open({}, shard, time))
  const sweep = () =>
    stores.map((store, at) => {
      const before = shards[at].endOffset()
      store.sweep()
      store.flush()
      shards[at].commit()
      return shards[at].endOffset() - before
    })
  for (const { removals } of stores) {
    removals?.share(budget, () => "handover")
    for (let at = 0; at < 8; at++) removals?.add(String(at).padEnd(65_535, "x"), 1)
  }
  sweep()
  vi.spyOn(StateTable.prototype, "isRetrying", "get").mockReturnValueOnce(true)
  time.advance(7 * hourMs)
  expect(sweep()).toEqual([0, 8, 0])
  time.advance(2000)
  expect(sweep()).toEqual([8, 0, 0])
})

it("a renewal ends although the same topics are removed again and again", () => {
  const written = vi.fn()
  const removals = new Removals(() => ({}), written)
  removals.share(new RemovalBudget(), () => "handover")
  for (let step = 0; step < 10; step++) {
    for (let at = 0; at < 16; at++) removals.add(String(at).padEnd(65_535, "x"), 1)
    removals.renew(step === 0 ? 0 : 7 * hourMs + step * 2000)
  }
  expect(written).toHaveBeenCalledTimes(16)
})

it("a renewal reaches a removal that is repeated before its turn", () => {
  const written = new Set<string>()
  const removals = new Removals(
    () => ({}),
    (topic) => written.add(topic.trim())
  )
  removals.share(new RemovalBudget(), () => "handover")
  const add = (name: number) => removals.add(String(name).padEnd(65_535), 1)
  for (let name = 0; name < 10; name++) add(name)
  for (const nowMs of [0, 7 * hourMs]) removals.renew(nowMs)
  for (const name of [0, 1, 9]) add(name)
  removals.renew(7 * hourMs + 2000)
  expect(written.size).toBe(10)
})

it("the search for outdated removals goes in steps", () => {
  const removals = new Removals(() => ({ removalsBytesMax: 1 }), vi.fn())
  const sinceMs = () => 10
  removals.share(new RemovalBudget(), () => "outage", sinceMs)
  for (let at = 0; at < 160_000; at++) removals.add(String(at), 10)
  removals.add("outdated", 1)
  const found = [1, 2].map(() => {
    removals.trim()
    return removals.atMs("outdated")
  })
  expect(found).toEqual([1, undefined])
})

it("a search that has made enough room does not keep its iterator", () => {
  const removals = new Removals(() => ({ removalsBytesMax: 8 * 1024 * 1024 }), vi.fn())
  const sinceMs = () => 10
  removals.share(new RemovalBudget(), () => "outage", sinceMs)
  for (let at = 0; at < 150; at++) removals.add(String(at).padEnd(65_535), 1)
  removals.trim()
  expect(removals["search"]).toBeDefined()
  removals.trim()
  expect(removals["search"]).toBeUndefined()
})
