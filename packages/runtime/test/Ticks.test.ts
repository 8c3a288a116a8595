import * as Context from "effect/Context"
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { msUntilTick, repeatOnTicks, sleepUntilDue, Ticker } from "../src/clock/Ticks.js"
import { finishAtOnce, finishInSteps, slicesOf } from "../src/scheduler/inSteps.js"
import { makeRatePause } from "../src/scheduler/makeRatePause.js"
import { nodeHost, processScheduler, Scheduler } from "../src/scheduler/Scheduler.js"
import { sortInSteps } from "../src/scheduler/sortInSteps.js"
import { inTurnWithRoom, makeOnePerTurn, untilShortTurnOf } from "../src/scheduler/turns.js"

beforeEach(() => {
  const current = vi.spyOn(processScheduler, "current").mockReturnValue(new Scheduler(nodeHost))
  return () => current.mockRestore()
})
afterEach(() => void vi.useRealTimers())

it("waits until a multiple of the period, and does not fire twice for one tick", () => {
  expect([0, 1, 200, 201, 249, 250].map((nowMs) => msUntilTick(250, nowMs))).toEqual([250, 249, 50, 299, 251, 250])
})

const sleepsOf = async (job: Effect.Effect<unknown>): Promise<ReadonlyArray<number>> => {
  const sleptMs: Array<number> = []
  const clock = Object.assign(Object.create(Context.get(Context.empty(), Clock.Clock)) as Clock.Clock, {
    sleep: (duration: Duration.Duration) => Effect.sync(() => void sleptMs.push(Duration.toMillis(duration)))
  })
  await Effect.runPromise(Effect.provideService(job, Clock.Clock, clock))
  return sleptMs
}

it.each([
  ["4 MiB at a high rate", 2 ** 23, [500, 500]],
  ["two seconds at a low rate", 2 ** 20, [2000, 2000, 2000, 2000]]
])("lets a job with a limited rate read %s between two sleeps", async (_, bytesPerSecond, expected) => {
  const pauseAfter = makeRatePause("job")
  expect(await sleepsOf(Effect.replicateEffect(pauseAfter(2 ** 18, bytesPerSecond), 32))).toEqual(expected)
})

it("does not apply a lowered rate to the earlier reads of a burst", async () => {
  const pauseAfter = makeRatePause("job")
  const job = Effect.andThen(pauseAfter(2 ** 21, 2 ** 21), pauseAfter(2 ** 14, 2 ** 10))
  expect(await sleepsOf(job)).toEqual([1000 + 16_000])
})

it("fires tickers that started at different times together, until they are stopped", () => {
  vi.useFakeTimers({ now: 1030 })
  const fired: Array<string> = []
  const slow: Ticker = new Ticker(500, () => {
    fired.push(`slow ${Date.now()}`)
    slow.stop()
  })
  vi.advanceTimersByTime(70)
  const fast = new Ticker(250, () => fired.push(`fast ${Date.now()}`))
  vi.advanceTimersByTime(900)
  fast.stop()
  vi.advanceTimersByTime(1000)
  expect(fired.sort()).toEqual(["fast 1250", "fast 1500", "fast 1750", "fast 2000", "slow 1500"])
})

it("repeats a task until its scope closes, and wakes a sleeper at the first tick that is due", async () => {
  vi.useFakeTimers({ now: 0 })
  const ticksMs: Array<number> = []
  const ticking = repeatOnTicks(100, () => void ticksMs.push(Date.now()))
  const sleeping = sleepUntilDue(250, () => ticksMs.length > 5)
  const done = Effect.runPromise(Effect.scoped(Effect.andThen(ticking, sleeping)))
  await vi.advanceTimersByTimeAsync(2000)
  await done
  expect([ticksMs.length, ticksMs.at(-1)]).toEqual([7, 700])
})

it.each([0, 1, 256, 257, 5000])("sorts %i items in steps, and keeps equal ones in their order", (length) => {
  const items = Array.from({ length }, (_, at) => ({ at, key: (at * 7919) % 101 }))
  const compare = (left: { key: number }, right: { key: number }) => left.key - right.key
  expect(finishAtOnce(sortInSteps(items, compare))).toEqual(items.toSorted(compare))
})

it.each([2, 3, 5])("sorts %i sorted lists that follow each other, and keeps equal items in their order", (count) => {
  const items = Array.from({ length: count * 1000 }, (_, at) => ({ at, key: at % 1000 }))
  const compare = (left: { key: number }, right: { key: number }) => left.key - right.key
  expect(finishAtOnce(sortInSteps(items, compare))).toEqual(items.toSorted(compare))
})

it("takes a number of steps that is proportional to the length of two sorted lists", () => {
  const stepsFor = (length: number) => {
    const items = Array.from({ length: 2 * length }, (_, at) => at % length)
    return [...sortInSteps(items, (left, right) => left - right)].length
  }
  expect(stepsFor(64 * 4096)).toBeLessThanOrEqual(64 * stepsFor(4096))
})

it("shares the time of a turn among the jobs that continue in it", async () => {
  let nowMs = 0
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs)
  function* job(): Generator<void> {
    for (let item = 0; item < 100; item++) yield void nowMs++
  }
  let isDone = false
  const jobs = Promise.all(Array.from({ length: 10 }, () => finishInSteps("job", job()))).then(() => (isDone = true))
  const turnsMs: Array<number> = []
  for (let fromMs = nowMs; !isDone; fromMs = nowMs) {
    await new Promise((resolve) => setImmediate(resolve))
    turnsMs.push(nowMs - fromMs)
  }
  await jobs
  clock.mockRestore()
  expect(Math.max(...turnsMs)).toBe(20)
})

it("puts off the steps that do not fit into a turn, and lets all jobs advance alike", async () => {
  let nowMs = 0
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs)
  const stepCounts = [0, 0, 0, 0, 0, 0, 0]
  let isOver = false
  const step = (job: number) => () => {
    if (isOver) return
    nowMs += 15
    stepCounts[job]++
    inTurnWithRoom("job", step(job))
  }
  for (const job of stepCounts.keys()) inTurnWithRoom("job", step(job))
  const turnsMs: Array<number> = []
  for (let fromMs = nowMs; nowMs < 70 * 15; fromMs = nowMs) {
    await new Promise((resolve) => setImmediate(resolve))
    turnsMs.push(nowMs - fromMs)
  }
  isOver = true
  clock.mockRestore()
  expect([Math.min(...turnsMs) > 0, Math.max(...turnsMs)]).toEqual([true, 30])
  expect(Math.max(...stepCounts) - Math.min(...stepCounts)).toBeLessThanOrEqual(1)
})

it("lets one fiber pass in each turn, and the first at once", async () => {
  const ownTurn = makeOnePerTurn("job")
  let passedCount = 0
  for (let count = 0; count < 4; count++) Effect.runFork(Effect.map(ownTurn, () => passedCount++))
  const countsByTurn = [passedCount]
  while (passedCount < 4) {
    await new Promise((resolve) => setImmediate(resolve))
    countsByTurn.push(passedCount)
  }
  expect([...new Set(countsByTurn)]).toEqual([1, 2, 3, 4])
})

it.each([
  [0, 1],
  [3, 4],
  [100, 8]
])("with %i long turns ahead, waits %i turns for a short one", async (longCount, expected) => {
  let turnCount = 0
  let nowMs = 0
  let isDone = false
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs)
  const turn = () => {
    if (isDone) return
    nowMs += ++turnCount <= longCount ? 50 : 1
    setImmediate(turn)
  }
  setImmediate(turn)
  await untilShortTurnOf("job")
  isDone = true
  clock.mockRestore()
  expect(turnCount).toBe(expected)
})

it("cuts items into slices, of which only the last may be shorter", () => {
  expect([[], [1, 2], [1, 2, 3]].map((items) => slicesOf(items, 2))).toEqual([[], [[1, 2]], [[1, 2], [3]]])
})
