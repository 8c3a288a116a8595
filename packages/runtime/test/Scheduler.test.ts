import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { beforeEach, expect, it, vi } from "vitest"
import { finishInSteps, forEachInSteps, inSteps, runInSteps, visitInSteps } from "../src/scheduler/inSteps.js"
import { type JobStep, nodeHost, processScheduler, Scheduler } from "../src/scheduler/Scheduler.js"
import { makePause, Steps } from "../src/scheduler/Steps.js"
import { chargeTurn, inTurnWithRoom, nextTurnOf, untilNextTurnOf } from "../src/scheduler/turns.js"

let nowMs = 0
let reported: Array<JobStep> = []

beforeEach(() => {
  nowMs = 0
  reported = []
  const scheduler = new Scheduler({ ...nodeHost, report: (step) => reported.push(step) })
  vi.spyOn(processScheduler, "current").mockReturnValue(scheduler)
  vi.spyOn(performance, "now").mockImplementation(() => nowMs)
  return () => vi.restoreAllMocks()
})

const turn = () => new Promise((resolve) => setImmediate(resolve))

/** Returns the length of each turn until the work has ended. */
const turnsUntil = async (work: Promise<unknown>): Promise<Array<number>> => {
  let isDone = false
  const ended = work.finally(() => (isDone = true))
  const turnsMs: Array<number> = []
  for (let fromMs = nowMs; !isDone; fromMs = nowMs) {
    await turn()
    turnsMs.push(nowMs - fromMs)
  }
  await ended
  return turnsMs
}

function* items(count: number, itemMs = 1): Generator<void> {
  for (let item = 0; item < count; item++) yield void (nowMs += itemMs)
}

const withPause = (pause: Effect.Effect<void>) =>
  Effect.runPromise(
    Effect.gen(function* () {
      for (const _ of items(50)) yield* pause
    })
  )

/** Each driver runs a job of 50 ms, which can pause after each millisecond. */
const drivers: Readonly<Record<string, (name: string) => Promise<unknown>>> = {
  runInSteps: (name) =>
    new Promise((resolve) => {
      function* job() {
        resolve(yield* items(50))
      }
      runInSteps(name, job())
    }),
  finishInSteps: (name) => finishInSteps(name, items(50)),
  inSteps: (name) => Effect.runPromise(inSteps(name, () => items(50))),
  visitInSteps: (name) => Effect.runPromise(visitInSteps(name, items(50 * 512, 1 / 512), () => {})),
  forEachInSteps: (name) => Effect.runPromise(forEachInSteps(name, items(50), () => Effect.void)),
  makePause: (name) => withPause(makePause(name)),
  nextTurnOf: (name) => withPause(nextTurnOf(name)),
  untilNextTurnOf: async (name) => {
    for (const _ of items(50)) await untilNextTurnOf(name)
  },
  Steps: async (name) => {
    const steps = new Steps(name)
    for (const _ of items(50)) if (steps.isDue()) await steps.pause()
  },
  inTurnWithRoom: (name) =>
    new Promise<void>((resolve) => {
      const job = items(50)
      const step = (): void => (job.next().done === true ? resolve() : inTurnWithRoom(name, step))
      step()
    })
}

it("ends 200 jobs of all drivers, in turns of at most 20 ms and one step", async () => {
  const jobs = Array.from({ length: 20 }).flatMap(() => Object.entries(drivers).map(([name, run]) => run(name)))
  const firstStepsMs = nowMs
  reported = []
  const turnsMs = await turnsUntil(Promise.all(jobs))
  expect([jobs.length, nowMs]).toEqual([200, 200 * 50])
  expect(Math.max(...turnsMs)).toBeLessThanOrEqual(20 + 10)
  expect(Math.min(...turnsMs.slice(1, 100))).toBe(20)
  expect(new Set(reported.map(({ name }) => name))).toEqual(new Set(Object.keys(drivers)))
  expect(reported.reduce((sum, { ms }) => sum + ms, firstStepsMs)).toBe(nowMs)
})

it("shares the time of first steps among the jobs that begin in one turn, and renews it for the next turn", async () => {
  for (const fromMs of [0, 6 * 16]) {
    const jobs = Array.from({ length: 6 }, () => finishInSteps("job", items(1024, 1 / 64)))
    expect(nowMs - fromMs).toBe(10 + 10 + 4 * 1)
    await turnsUntil(Promise.all(jobs))
  }
})

it.each([
  [0, 20],
  [5, 15],
  [100, 10]
])("after other work of %i ms, gives paused jobs %i ms", async (chargedMs, expectedMs) => {
  const jobs = Array.from({ length: 30 }, () => untilNextTurnOf("job").then(() => nowMs++))
  chargeTurn("clients", chargedMs)
  expect(await turnsUntil(Promise.all(jobs))).toEqual([expectedMs, 30 - expectedMs])
})

it("reports a job that runs within another under its own name, and does not report a wait for I/O", async () => {
  const steps = new Steps("outer")
  await steps.pause()
  nowMs += 3
  runInSteps("inner", items(2, 100))
  await turn()
  nowMs += 5000
  if (steps.isTimeOver()) await steps.pause()
  await turn()
  expect(reported).toEqual([
    { name: "inner", ms: 200 },
    { name: "outer", ms: 3 }
  ])
})

it("schedules nothing for short jobs, or once long jobs have ended", async () => {
  await turnsUntil(finishInSteps("long", items(100)))
  const immediates = vi.spyOn(globalThis, "setImmediate")
  for (let count = 0; count < 100; count++) runInSteps("short", items(64, 1 / 128))
  await turn()
  await turn()
  expect(immediates).toHaveBeenCalledTimes(2)
})

it("goes on after a step that throws, a fiber that is interrupted, and a callback that is lost", async () => {
  const events: Array<unknown> = []
  const catching = (task: () => void) =>
    setImmediate(() => {
      try {
        task()
      } catch (error) {
        events.push(error)
      }
    })
  const failure = new Error("broken")
  inTurnWithRoom(
    "throws",
    () => {
      nowMs += 50
      throw failure
    },
    { afterTick: catching }
  )
  let callbackCount = 0
  inTurnWithRoom("lost", () => events.push("lost its callback"), {
    afterTick: (task) => callbackCount++ === 0 && setImmediate(task)
  })
  const fiber = Effect.runFork(Effect.map(nextTurnOf("interrupted"), () => events.push("interrupted")))
  await Effect.runPromise(Fiber.interrupt(fiber))
  await untilNextTurnOf("last")
  expect(events).toEqual([failure, "lost its callback"])
})
