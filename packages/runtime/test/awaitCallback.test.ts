import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { awaitCallback } from "../src/scheduler/awaitCallback.js"
import { FairQueue } from "../src/scheduler/FairQueue.js"

it("continues after the notifier has finished, with the first outcome, and in the same turn", async () => {
  const steps: Array<string> = []
  let notify = (_: Effect.Effect<string>) => {}
  const waiting = awaitCallback<string>((resume) => {
    notify = resume
  })
  Effect.runFork(Effect.map(waiting, (outcome) => steps.push(outcome)))
  const nextTurn = new Promise((resolve) => setImmediate(() => resolve(steps.push("next turn"))))
  notify(Effect.succeed("first"))
  notify(Effect.succeed("second"))
  steps.push("notifier")
  await nextTurn
  expect(steps).toEqual(["notifier", "first", "next turn"])
})

it("does not pause for an outcome that is known at once", () => {
  expect(Effect.runSync(awaitCallback<number>((resume) => resume(Effect.succeed(7))))).toBe(7)
})

it.live("a long line of fibers that wake each other fits the stack, and lets the event loop turn", () =>
  Effect.gen(function* () {
    const queue = new FairQueue({ runningMax: 1 })
    const leave = queue.enter({ tenant: "" }, () => {})
    let doneCount = 0
    const work = queue.run(Effect.sync(() => doneCount++))
    const fibers = Array.from({ length: 20_000 }, () => Effect.runFork(work))
    leave()
    yield* Effect.yieldNow
    expect(doneCount).toBeLessThan(fibers.length)
    yield* Fiber.joinAll(fibers)
    expect(doneCount).toBe(fibers.length)
  })
)
