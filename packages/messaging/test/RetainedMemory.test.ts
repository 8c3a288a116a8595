import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { Message } from "../src/messages/Message.js"
import { findRetained } from "../src/space/findRetained.js"
import { Retained } from "../src/retained/Retained.js"

const message = (topic: string, payload: Buffer) =>
  new Message(topic, payload, 0, payload.length, 1, true, undefined, 1000, 0, "publisher", undefined)

const open = (bytesMax = 100_000) => {
  const limits = { messagesMax: 1e6, bytesMax, payloadBytesMax: 1e6 }
  return Effect.runSync(Retained.open(new ManualShard(), new ManualTime(), limits))
}

it("the limit counts the entries and every level of their topics", () => {
  const capacity = (suffix: string) => {
    const retained = open()
    while (retained.publish(message(`d/${1000 + retained.count}${suffix}`, Buffer.alloc(64)), undefined));
    const { count } = retained
    for (const entry of retained.match("#")) retained.delete(entry.message.topic)
    expect(retained.bytes).toBe(0)
    return count
  }
  expect(capacity("/xyz12")).toBeLessThan(250)
  expect(capacity("/".repeat(100))).toBeLessThan(11)
})

it("keeps every byte value, in small and large payloads", () => {
  const retained = open()
  for (const length of [256, 257]) {
    const payload = Buffer.from(Array.from({ length }, (_, at) => at))
    retained.publish(message("a", payload), undefined)
    expect(retained.get("a")?.message.payload).toEqual(payload)
  }
})

it("far over the limit, a topic still takes a message that is no larger than its last one", () => {
  const retained = open(1e8)
  for (let at = 0; at < 1000; at++) retained.publish(message(`d/${at}`, Buffer.alloc(64)), undefined)
  retained.limits = { ...retained.limits, bytesMax: 100_000 }
  expect(retained.refuses(message("d/1", Buffer.alloc(65)))).toBe(true)
  retained.publish(message("d/1", Buffer.alloc(64, 1)), undefined)
  expect(retained.get("d/1")?.message.payload).toEqual(Buffer.alloc(64, 1))
})

it("keeps nothing of the buffer in which correlation data came", () => {
  const retained = open()
  const chunk = Buffer.alloc(65_536, 7)
  retained.publish(
    new Message("a", chunk, 0, 1, 1, true, { correlationData: chunk.subarray(1, 3) }, 1, 0, "", undefined),
    undefined
  )
  expect(retained.get("a")?.message.properties?.correlationData?.buffer.byteLength).toBe(2)
})

it("a search finds a topic whose message is replaced during a pause", () => {
  const retained = open(1e8)
  for (let at = 0; at < 12_000; at++) retained.publish(message(`d/${at}/state/other`, Buffer.from("x")), undefined)
  retained.publish(message("d/last/state", Buffer.from("old")), undefined)
  const paused: Array<() => void> = []
  const found: Array<string> = []
  const space = { retained, time: { afterTick: (task: () => void) => paused.push(task) } }
  findRetained(space as never, "d/+/state", 10, (messages) => found.push(...messages.map(({ payload }) => String(payload))))
  expect(paused).toHaveLength(1)
  retained.publish(message("d/last/state", Buffer.from("new")), undefined)
  for (const task of paused) task()
  expect(found).toEqual(["new"])
})
