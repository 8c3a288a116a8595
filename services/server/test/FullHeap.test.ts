/** A broker whose heap is nearly full. The test reports the results of the collections. */
import { Message } from "@effectmq/messaging/messages/Message"
import { appendMessage } from "@effectmq/messaging/messages/MessageRecord"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { Messaging } from "@effectmq/messaging/Messaging"
import { Alarms } from "@effectmq/metrics/Alarms"
import * as HeapWatch from "@effectmq/metrics/process/HeapWatch"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { vi } from "vitest"
import { wholeServer } from "./adminHarness.js"

const message = (topic: string) => new Message(topic, Buffer.from("x"), 0, 1, 1, true, undefined, 1000, 0, "publisher", undefined)

it.live("raises the alarm, and refuses retained messages for new topics until memory has been freed", () => {
  const heap = HeapWatch.make()
  const leave = (percent: number) => heap.collected({ liveBytes: percent, limitBytes: 100 })
  return Effect.gen(function* () {
    const alarms = yield* Alarms
    const space = yield* (yield* Messaging).space("default")
    const refusals = () => ["known", "new"].map((topic) => space.refusesRetained(message(topic)))
    space.retained.publish(message("known"), undefined)
    leave(79)
    expect(refusals()).toEqual([false, false])
    leave(85)
    const alarm = { name: "memory-high", message: expect.stringContaining("85 % of its limit") }
    yield* Effect.promise(() => vi.waitFor(() => expect(alarms.active()).toContainEqual(expect.objectContaining(alarm)), 30_000))
    expect(refusals()).toEqual([false, true])
    expect(space.delayed.isHeapFull()).toBe(true)
    const handedOver = new RecordBatchBuilder()
    appendMessage(handedOver, message("copied"))
    space.retained.merge(handedOver.finish())
    expect(space.retained.get("copied")).toBeDefined()
    leave(75)
    expect(refusals()).toEqual([false, true])
    leave(69)
    expect(refusals()).toEqual([false, false])
  }).pipe(Effect.provide(wholeServer()), Effect.provideService(HeapWatch.HeapWatch, heap))
})
