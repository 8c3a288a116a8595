/** Delayed messages that were received while the clock was ahead, or that came with a source id. */
import { expect, it } from "@effect/vitest"
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { onTestFinished, vi } from "vitest"
import { Delayed } from "../src/delayed/Delayed.js"
import { Message } from "../src/messages/Message.js"

const budget = new Budget()

const minuteMs = 60_000
const aheadMs = 400 * 24 * 60 * minuteMs

/** Schedules one message while the clock is far ahead, and then corrects the clock. */
const receivedWhileAhead = (dueMsOf: (wrongMs: number, rightMs: number) => number) => {
  const time = new ManualTime()
  onTestFinished(time.distrustJumps())
  const delayed = Effect.runSync(Delayed.open(new ManualShard(), time, { countMax: 10, bytesMax: 10_000 }))
  const published: Array<string> = []
  delayed.start(({ topic }) => published.push(topic), new Set())
  const rightMs = time.nowMs()
  time.setClock(aheadMs)
  const message = new Message("alarm", Buffer.from("x"), 0, 1, 1, false, undefined, time.nowMs(), 0, "sensor", undefined)
  delayed.schedule(message, dueMsOf(time.nowMs(), rightMs), undefined, 0)
  time.setClock(-aheadMs)
  return { time, published }
}

it.each([
  ["a delay", (wrongMs: number) => wrongMs + 5 * minuteMs],
  ["a time that the publisher named", (_: number, rightMs: number) => rightMs + 5 * minuteMs]
])("publishes a message with %s on time once the clock is corrected", (_, dueMsOf) => {
  const { published, time } = receivedWhileAhead(dueMsOf)
  time.advance(4 * minuteMs)
  expect(published).toEqual([])
  time.advance(2 * minuteMs)
  expect(published).toEqual(["alarm"])
})

it("a message that is scheduled twice keeps its source id, also across a restart", () => {
  const [shard, time, limits] = [new ManualShard(), new ManualTime(), { countMax: 10, bytesMax: 10_000 }]
  const before = Effect.runSync(Delayed.open(shard, time, limits))
  const message = new Message("alarm", Buffer.from("x"), 0, 1, 1, false, undefined, time.nowMs(), 0, "rule", undefined)
  message.sourceId = sourceIdOf("output")
  for (let count = 0; count < 2; count++) before.schedule(message, time.nowMs() + minuteMs, undefined, 0)
  before.flush()
  shard.commit()
  const after = Object.assign(Effect.runSync(Delayed.open(shard, time, limits)), { groupId: 1 })
  const sourceIds: Array<string | undefined> = []
  after.start(({ sourceId }) => sourceIds.push(sourceId), new Set())
  time.advance(minuteMs)
  expect(sourceIds).toEqual([message.sourceId, message.sourceId])
})

it("messages that fall due together are published a thousand in a turn, and cancelled ones not at all", () => {
  const time = new ManualTime()
  const delayed = Effect.runSync(Delayed.open(new ManualShard(), time, { countMax: 1e4, bytesMax: 1e8 }))
  const message = new Message("alarm", Buffer.from("x"), 0, 1, 0, false, undefined, time.nowMs(), 0, "sensor", undefined)
  const ids = Array.from({ length: 6000 }, (_, at) =>
    delayed.schedule(message, time.nowMs() + ((at * 7919) % 6000), undefined, 0)
  )
  for (const [at, id = ""] of ids.entries()) if (at % 4 > 0) delayed.cancel(id)
  const fires: Array<() => void> = []
  vi.spyOn(time, "after").mockImplementation((_, fire) => {
    fires.push(fire)
    return () => {}
  })
  time.advance(minuteMs)
  const dueTimes: Array<number> = []
  delayed.start(({ publishedAtMs }) => dueTimes.push(publishedAtMs), new Set())
  fires.shift()?.()
  expect(dueTimes.length).toBeLessThanOrEqual(1000)
  while (fires.length > 0) fires.shift()?.()
  expect(dueTimes).toHaveLength(1500)
  expect(dueTimes).toEqual([...dueTimes].sort((left, right) => left - right))
  expect(delayed.bytes).toBe(0)
})

it("all stores share one bound on due messages, and stalled ones do not stop the others", () => {
  const [time, mebibyte] = [new ManualTime(), 1024 * 1024]
  budget.update({ workingBytes: 320 * mebibyte })
  onTestFinished(() => budget.update({ workingBytes: Number.POSITIVE_INFINITY }))
  const payload = Buffer.alloc(mebibyte)
  const stores = Array.from({ length: 8 }, () => {
    const delayed = Effect.runSync(
      Effect.provideService(Delayed.open(new ManualShard(), time, { countMax: 100, bytesMax: 1e9 }), MemoryBudget, budget)
    )
    onTestFinished(() => delayed.stop())
    const message = new Message("alarm", payload, 0, mebibyte, 1, false, undefined, time.nowMs(), 0, "sensor", undefined)
    for (let count = 0; count < 15; count++) delayed.schedule(message, time.nowMs(), undefined, 0)
    const finishes: Array<() => void> = []
    delayed.start((_, acknowledger) => finishes.push(() => acknowledger.acknowledged(0, undefined, 1, -1, -1)), new Set())
    time.advance(1)
    return { delayed, finishes }
  })
  expect(stores.map(({ finishes }) => finishes.length)).toEqual([10, 5, 3, 1, 1, 1, 1, 1])

  const [healthy, slow] = stores.splice(-2)
  for (let count = 0; count < 15; count++) {
    healthy.finishes[count]()
    time.advance(1)
  }
  expect(healthy.delayed.count).toBe(0)

  // The publishes of a stopped store may never be answered.
  for (const { delayed } of stores) delayed.stop()
  time.advance(1000)
  expect(slow.finishes).toHaveLength(10)
})
