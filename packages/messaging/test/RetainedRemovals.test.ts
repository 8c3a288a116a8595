import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/ManualShard"
import { ManualTime } from "@effectmq/testing/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { RemovalBudget, type RemovalNeed, Removals } from "../src/internal/Removals.js"
import { Message } from "../src/Message.js"
import { appendMessage, appendRemoval } from "../src/MessageRecord.js"
import { Retained } from "../src/retained/Retained.js"

const message = (payload: string, atMs: number) =>
  new Message("t", Buffer.from(payload), 0, payload.length, 1, true, undefined, atMs, 0, "publisher", undefined)

/** Changes of another node. */
const changes = (...messages: ReadonlyArray<Message>) => {
  const builder = new RecordBatchBuilder()
  for (const one of messages) {
    if (one.payload.length === 0) appendRemoval(builder, one.topic, one.publishedAtMs)
    else appendMessage(builder, one)
  }
  return builder.finish()
}

const open = () =>
  Effect.runSync(
    Retained.open(new ManualShard(), new ManualTime(), { messagesMax: 10, bytesMax: 1000, payloadBytesMax: 100 }, true)
  )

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

it("a publish after a removal is newer than that, whatever the clocks say", () => {
  const retained = open()
  retained.merge(changes(message("", 20)))
  expect(retained.asNewest(message("new", 5)).publishedAtMs).toBe(21)
})

it("a burst of publishes does not carry a topic's time into the future, where it would win a later handover", () => {
  const retained = open()
  for (let count = 0; count < 5000; count++) retained.replace(message(`value ${count}`, 10), () => {})
  expect(valueOf(retained)).toBe("value 4999")
  retained.merge(changes(message("from the next owner", 12)), true)
  expect(valueOf(retained)).toBe("from the next owner")
})

it("the stores of a process share one limit, and forget removals only when no older copy can arrive", () => {
  const budget = new RemovalBudget()
  let need: RemovalNeed = "outage"
  const stores = [new Removals(), new Removals(), new Removals(), new Removals()]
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
  { mebibytes: 128, budget: {} },
  { mebibytes: 16, budget: { bytesMax: 1024 } }
])("a removal that cannot be refused displaces the oldest ones beyond $mebibytes MiB", ({ budget, mebibytes }) => {
  const retained = open()
  const removals = retained.removals as Removals
  removals.share(Object.assign(new RemovalBudget(), budget), () => "outage")
  removals.add("oldest", 1)
  for (let at = 0; at < mebibytes; at++) removals.add({ length: 1024 * 1024 } as string, 1)
  expect([retained.replace(message("", 20), () => {}), removals.atMs("oldest")]).toEqual([false, 1])
  expect(retained.replace(message("", 20), () => {}, false)).toBe(true)
  expect([removals.atMs("oldest"), removals.atMs("t")]).toEqual([undefined, 20])
})

it("the deletion of an old message is remembered through an outage, and removes no newer message", () => {
  const retained = open()
  const budget = Object.assign(new RemovalBudget(), { storeBytesMax: 0 })
  const outageSinceMs = () => 15
  retained.removals?.share(budget, () => "outage", outageSinceMs)
  retained.publish(message("old", 10), undefined)
  retained.delete("t")
  retained.sweep()
  retained.merge(changes(message("old", 10)), true)
  expect(valueOf(retained)).toBeUndefined()
  retained.merge(changes(message("of a new tenant", 20)), true)
  expect(valueOf(retained)).toBe("of a new tenant")
})
