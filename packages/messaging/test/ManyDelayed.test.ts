/** Passes over all delayed messages take several turns, and no message is lost, repeated or overtaken between them. */
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { DueQueue } from "../src/collections/DueQueue.js"
import { Delayed } from "../src/delayed/Delayed.js"
import { Message } from "../src/messages/Message.js"

const total = 5000
const aheadMs = 1e10
const all = Array.from({ length: total }, (_, at) => String(at))

const open = () => {
  const time = new ManualTime()
  const delayed = Effect.runSync(Delayed.open(new ManualShard(), time, { countMax: 2 * total, bytesMax: 1e9 }))
  const published: Array<string> = []
  const schedule = (topic: string, delayMs: number) => {
    const message = new Message(topic, Buffer.from("x"), 0, 1, 1, false, undefined, time.nowMs(), 0, "sensor", undefined)
    return delayed.schedule(message, time.nowMs() + delayMs, undefined, 0) as string
  }
  const start = () => delayed.start(({ topic }) => published.push(topic), new Set())
  return { delayed, published, schedule, start, time }
}

/** Returns a function that tells the most messages that have been put into a heap since one timer fired and before the next. */
const watchPushes = (time: ManualTime) => {
  const pushes = vi.spyOn(DueQueue.prototype, "push")
  onTestFinished(() => pushes.mockRestore())
  let most = 0
  const endTurn = () => {
    most = Math.max(most, pushes.mock.calls.length)
    pushes.mockClear()
    return most
  }
  const after = time.after.bind(time)
  time.after = (delayMs, task) =>
    after(delayMs, () => {
      endTurn()
      task()
    })
  return endTurn
}

it("restarts the delays in steps after a correction of the clock, and keeps their order", () => {
  const { delayed, published, schedule, start, time } = open()
  time.setClock(aheadMs)
  const ids = all.map((topic, at) => schedule(topic, at))
  time.setClock(-aheadMs)
  const mostPushes = watchPushes(time)
  delayed.start(({ topic }) => published.push(topic), new Set(ids.slice(0, 1)))
  time.advance(1000 + total)
  expect(mostPushes()).toBeLessThanOrEqual(1000)
  expect(published).toEqual(all.slice(1))
  start()
  time.advance(2 * aheadMs)
  expect(published).toHaveLength(total - 1)
})

it("does not restart the other delays again when a message from the wrong time is retried", () => {
  const { delayed, published, schedule, time } = open()
  time.setClock(aheadMs)
  schedule("failing", 1000)
  schedule("later", 10_000)
  time.setClock(-aheadMs)
  const error = definiteError({ reason: "io", message: "as the test says" })
  delayed.start(({ topic }, acknowledger) => {
    if (topic === "failing") acknowledger.acknowledged(0, error, 0, -1, -1)
    else published.push(topic)
  }, new Set())
  time.advance(11_000)
  expect(published).toEqual(["later"])
})

it("takes up the messages that fell due before their protocol started in steps, and before later ones", () => {
  const { delayed, published, schedule, start, time } = open()
  all.forEach(schedule)
  delayed.startExchanges(() => {})
  time.advance(total)
  schedule("later", 0)
  const mostPushes = watchPushes(time)
  start()
  time.advance(0)
  expect(mostPushes()).toBeLessThanOrEqual(1000)
  expect(published).toEqual([...all, "later"])
})

it.each([true, false])("decides in steps about the messages that waited for the metadata (allowed: %s)", (isAllowed) => {
  const { delayed, published, schedule, start, time } = open()
  const calls: Array<(isCurrent: boolean) => void> = []
  delayed.catchUp = (done) => void calls.push(done)
  delayed.mayPublish = () => false
  const ids = all.map(schedule)
  start()
  time.advance(total)
  calls.shift()?.(false)
  time.advance(1000)
  delayed.mayPublish = () => isAllowed
  calls.shift()?.(true)
  expect(published.length + delayed.blockedCount).toBe(1000)
  delayed.cancel(ids.at(-1) as string)
  schedule("later", 0)
  time.advance(0)
  expect(published).toEqual(isAllowed ? [...all.slice(0, -1), "later"] : [])
  // The refusal of the later message is final only after another call.
  expect([delayed.count, delayed.blockedCount, calls.length]).toEqual(isAllowed ? [total, 0, 0] : [total, total - 1, 1])
})

it("messages that are due in the same millisecond keep their order", () => {
  const { published, schedule, start, time } = open()
  for (const topic of all) schedule(topic, 1000)
  start()
  time.advance(2000)
  expect(published).toEqual(all)
})

it("they keep it after a correction of the clock too", () => {
  const { published, schedule, start, time } = open()
  time.setClock(aheadMs)
  for (const topic of all) schedule(topic, 1000)
  schedule("sooner", 500)
  time.setClock(-aheadMs)
  start()
  time.advance(3000)
  expect(published).toEqual(["sooner", ...all])
})

it("a snapshot reads each id only when it is reached, and leaves out later messages", () => {
  const { delayed, schedule } = open()
  const ids = all.map((topic) => schedule(topic, 1000))
  let readCount = 0
  for (const entry of delayed.entries()) {
    const { id } = entry
    const get = () => {
      readCount++
      return id
    }
    Object.defineProperty(entry, "id", { get })
  }
  const keys = vi.spyOn(delayed["entriesById"], "keys")
  const snapshot = delayed.snapshotIds()
  expect(readCount + keys.mock.calls.length).toBe(0)
  schedule("later", 1000)
  expect([...snapshot]).toEqual(ids)
})
