import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Latch from "effect/Latch"
import type { Content } from "@effectmq/messaging/publisher/BrokerPublisher"
import * as Effect from "effect/Effect"
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest"
import { ErrorResponse, type LogRecord, type Objection, Outage, type Outcomes, Refusal, type Sink } from "../src/Connector.js"
import { deliverBatch } from "../src/delivery/deliverBatch.js"
import { Job, type JobHost } from "../src/jobs/Job.js"
import { Tallies } from "../src/jobs/Tallies.js"

const budget = new Budget()

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance", "Date"] }))
afterEach(() => void vi.useRealTimers())

/** Test files share a process, so a periodic timer of an earlier file may move to the fake clock. Running all timers would then never end. */
const runTimersUntil = async (promise: Promise<unknown>): Promise<void> => {
  let isSettled = false
  const settled = promise.finally(() => (isSettled = true))
  const run = async () => {
    while (!isSettled) await vi.advanceTimersToNextTimerAsync()
  }
  await Promise.all([settled, run()])
}

type Target = (records: ReadonlyArray<LogRecord>, outcomes: Outcomes) => Objection

const numbers = (count: number) => Array.from({ length: count }, (_, n) => n)
const takes: Target = (records, outcomes) => void outcomes.stored(records)

const connector = (target: Target, limits: Partial<Sink> = {}) => {
  const state = { isDeadLetterTopicFull: false, positions: [] as Array<number | undefined> }
  const requests: Array<{ readonly atMs: number; readonly offsets: ReadonlyArray<number> }> = []
  const deadLetters: Array<Content> = []
  const tallies = new Tallies()
  const publish = (_sender: unknown, _to: unknown, content: Content, done: (failure?: object) => void) => {
    if (state.isDeadLetterTopicFull) return done({ code: "unavailable", reason: "full" })
    deadLetters.push(content)
    done()
  }
  const host = {
    budget,
    tallies,
    publisher: { isStarted: true, publish },
    run: () => {},
    environmentOf: () => ({}),
    createTopic: async () => {}
  }
  const job = new Job(
    host as unknown as JobHost,
    "connector",
    "t",
    "c",
    { run: "r", startOffsets: {}, deadLetterTopic: "d" },
    () => false
  )
  const send: Sink["send"] = ({ records }, outcomes) =>
    Effect.sync(() => {
      requests.push({ atMs: performance.now(), offsets: records.map(({ offset }) => offset) })
      return target(records, outcomes)
    })
  const start = (count: number, partition = 0, value?: Buffer) => {
    const records = numbers(count).map((offset) => ({ offset, timestampMs: 1, headers: [], value }) as unknown as LogRecord)
    const reader = {
      admitted: Effect.void,
      isLost: () => false,
      dropBuffers: () => true,
      pass: (next?: LogRecord) => void state.positions.push(next?.offset)
    }
    const batch = { name: "in", logId: "1", partition, from: 0, records }
    return Effect.runPromise(deliverBatch(job, { recordsMax: count, bytesMax: 1, send, ...limits }, batch, reader))
  }
  const deliver = (count: number, partition = 0) => runTimersUntil(start(count, partition))
  return { deadLetters, deliver, job, requests, start, state, tallies }
}

it.each([
  ["the first", [0], 13],
  ["one in the middle", [617], 13],
  ["the last", [999], 13],
  ["ten", numbers(10).map((n) => 7 + 97 * n), 110],
  ["all", numbers(1000), 1022]
])("finds %s of 1,000 records in few requests, and stores the others once and in order", async (_, bad, requestsMax) => {
  const [stored, isBad] = [[] as Array<number>, new Set(bad)]
  const { deadLetters, deliver, requests } = connector((records, outcomes) => {
    if (records.some(({ offset }) => isBad.has(offset))) return new Refusal("bad")
    stored.push(...records.map(({ offset }) => offset))
    return takes(records, outcomes)
  })
  await deliver(1000)
  expect([stored, deadLetters.length]).toEqual([numbers(1000).filter((n) => !isBad.has(n)), bad.length])
  expect(requests.length).toBeLessThanOrEqual(requestsMax)
})

it("sends only the records without an outcome again, and moves the position to the first of them", async () => {
  const { deliver, requests, state } = connector((records, outcomes) => {
    outcomes.stored(records.filter((_, at) => at % 2 === 0))
    return records.length > 1 ? new Outage("full") : undefined
  })
  await deliver(4)
  expect(requests.map(({ offsets }) => offsets)).toEqual([[0, 1, 2, 3], [1, 3], [3]])
  expect(state.positions).toEqual([1, 3, undefined])
})

it("waits for Retry-After in all partitions, also after the last attempt, and does not split the batch", async () => {
  const { deadLetters, deliver, requests, start } = connector(() => new ErrorResponse("429", 2000, undefined, false), {
    attemptsMax: 2
  })
  const first = start(100)
  await vi.advanceTimersByTimeAsync(500)
  await deliver(100, 1)
  await runTimersUntil(first)
  await deliver(100, 2)
  expect([requests.length, deadLetters.length]).toEqual([6, 300])
  // Requests that begin at the same instant cannot know each other's answers.
  const times = [...new Set(requests.map(({ atMs }) => atMs))]
  expect(Math.min(...times.slice(1).map((atMs, at) => atMs - times[at]))).toBeGreaterThanOrEqual(2000)
})

it("searches for a record that may cause an error only after the last attempt", async () => {
  const { deliver, job, requests } = connector(
    (records, outcomes) =>
      records.some(({ offset }) => offset === 5) ? new ErrorResponse("500", 0, undefined, true) : takes(records, outcomes),
    { attemptsMax: 2 }
  )
  await deliver(8)
  expect(requests.map(({ offsets }) => offsets.join(""))).toEqual(["01234567", "01234567", "0123", "45", "4", "5", "67"])
  expect(job.tally).toMatchObject({ sent: 7, deadLetters: 1 })
})

it("does not give up good records at one 429 during the search for a bad one", async () => {
  const { deliver, job, requests } = connector(
    (records, outcomes) => {
      if (records.some(({ offset }) => offset === 900)) return new ErrorResponse("500", 0, undefined, true)
      return requests.length === 4 ? new ErrorResponse("429", 0, undefined, false) : takes(records, outcomes)
    },
    { attemptsMax: 3 }
  )
  await deliver(1000)
  expect(job.tally).toMatchObject({ sent: 999, deadLetters: 1 })
})

it("waits for a dead letter without asking the target again, and gives a repeated one the same source id", async () => {
  const { deadLetters, deliver, requests, start, state } = connector(() => new Refusal("bad"))
  state.isDeadLetterTopicFull = true
  const first = start(1)
  await vi.advanceTimersByTimeAsync(5000)
  expect([requests.length, state.positions]).toEqual([1, []])
  state.isDeadLetterTopicFull = false
  await runTimersUntil(first)
  await deliver(1)
  await deliver(1, 1)
  const ids = deadLetters.map(({ sourceId }) => sourceId)
  expect(ids.map((id) => ids.indexOf(id))).toEqual([0, 0, 2])
})

it("reports a stall after a minute, and shows the detail only to those who may read the source", async () => {
  let isDown = true
  const { job, start, tallies } = connector((...given) => (isDown ? new Outage("down", 0, "down: PRIVATE") : takes(...given)))
  const delivered = start(1)
  const alarmAfter = async (ms: number) => {
    await vi.advanceTimersByTimeAsync(ms)
    return tallies.stalledConnectors(performance.now())
  }
  expect([await alarmAfter(59_000), await alarmAfter(2000)]).toEqual([undefined, "connector t/c makes no progress: down"])
  expect(job.tally.status(() => false)).toMatchObject({ problem: "down", errors: [{ message: "down" }] })
  expect(job.tally.status(() => true).problem).toBe("down: PRIVATE")
  isDown = false
  expect(await alarmAfter(30_000)).toBeUndefined()
  await delivered
})

it("reports a request that never ends", async () => {
  const { start, tallies } = connector(takes, { send: () => Effect.never })
  void start(1)
  await vi.advanceTimersByTimeAsync(301_000)
  expect(tallies.stalledConnectors(performance.now())).toContain("does not answer")
})

/** The requests of two other connectors take all the memory for copies, until the returned function answers them. */
const fillCopyRoom = () => {
  budget.update({ limitBytes: 2 ** 28, workingBytes: 2 ** 20, spareBytes: 0 })
  const none = Number.POSITIVE_INFINITY
  onTestFinished(() => budget.update({ limitBytes: none, workingBytes: none, spareBytes: none }))
  const answered = Latch.makeUnsafe(false)
  const send: Sink["send"] = ({ records }, outcomes) => Effect.map(answered.await, () => takes(records, outcomes))
  for (const _ of numbers(2)) void connector(takes, { send }).start(1, 0, Buffer.alloc(100_000))
  return () => answered.openUnsafe()
}

it("a stalled batch lets go of the buffer that its records came from, and is sent again unchanged", async () => {
  budget.update({ limitBytes: 2 ** 28 })
  onTestFinished(() => budget.update({ limitBytes: Number.POSITIVE_INFINITY }))
  const [decompressed, values] = [Buffer.alloc(1_000_000, "abc"), [] as Array<Buffer | undefined>]
  const { start } = connector((records, outcomes) =>
    values.push(records[0].value) === 1 ? new Outage("down") : takes(records, outcomes)
  )
  await runTimersUntil(start(1, 0, decompressed.subarray(1, 4)))
  expect(values.map((value) => [String(value), value?.buffer === decompressed.buffer])).toEqual([
    ["bca", true],
    ["bca", false]
  ])
})

it("the small requests of a large batch do not wait for the memory of a stalled connector", async () => {
  const answer = fillCopyRoom()
  const { requests, start } = connector(takes, { sendsSingly: true })
  await runTimersUntil(start(100, 0, Buffer.alloc(1000)))
  expect(requests).toHaveLength(100)
  answer()
  await runTimersUntil(start(1, 0, Buffer.alloc(100_000)))
})

it("a connector that is paused while it waits for memory leaves that memory to the others", async () => {
  const answer = fillCopyRoom()
  const [paused, alsoPaused, healthy] = [connector(takes), connector(takes), connector(takes)]
  const startedAtMs = performance.now()
  const deliveries = [paused, alsoPaused, healthy].map(({ start }) => start(1, 0, Buffer.alloc(100_000)))
  await vi.advanceTimersByTimeAsync(1000)
  expect(healthy.requests).toEqual([])
  for (const { job } of [paused, alsoPaused]) job.pauseTarget(60_000)
  answer()
  await runTimersUntil(Promise.all(deliveries))
  expect(healthy.requests[0].atMs - startedAtMs).toBeLessThan(60_000)
  expect(paused.requests[0].atMs - startedAtMs).toBeGreaterThanOrEqual(61_000)
})
