/**
 * A stop always ends.
 */
import { it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/TestClock"
import { expect } from "vitest"
import { pausingScheduler } from "../src/internal/warmUp/pausingScheduler.js"
import { withStopDeadline } from "../src/internal/withStopDeadline.js"

/** The defects of a server with this finalizer, once it has been interrupted and the time has passed. */
const defectsOfStop = (finalizer: Effect.Effect<void>, seconds: number) =>
  Effect.gen(function* () {
    const started = yield* Effect.makeLatch()
    const server = Effect.ensuring(Effect.zipRight(started.open, Effect.never), finalizer)
    const fiber = yield* Effect.fork(withStopDeadline(45)(server))
    yield* started.await
    yield* Fiber.interruptFork(fiber)
    yield* TestClock.adjust(`${seconds} seconds`)
    const exit = yield* Fiber.await(fiber)
    return Exit.isFailure(exit) ? Array.from(Cause.defects(exit.cause), String) : undefined
  })

it.effect("a stop waits for slow finalizers, and passes on their defects", () =>
  Effect.gen(function* () {
    expect(yield* defectsOfStop(Effect.sleep("50 seconds"), 50)).toEqual([])
    expect(yield* defectsOfStop(Effect.delay(Effect.die("not written"), "50 seconds"), 50)).toEqual(["not written"])
  })
)

it.effect("a stop whose finalizer hangs ends with an error", () =>
  Effect.gen(function* () {
    expect(yield* defectsOfStop(Effect.never, 550)).toEqual([expect.stringContaining("has not stopped within")])
  })
)

it("concurrent work ends at whichever pause of the warm-up's scheduler it is interrupted", async () => {
  const work = Effect.forever(Effect.all([Effect.void, Effect.void], { concurrency: 2 }))
  for (let pauseAt = 1; pauseAt < 150; pauseAt++) {
    let asked = 0
    const resume = await new Promise<() => Promise<unknown>>((paused) => {
      const scheduler = pausingScheduler({
        isDue: () => ++asked === pauseAt,
        resume: (task) =>
          paused(() => {
            fiber.unsafeInterruptAsFork(fiber.id())
            task()
            return Effect.runPromise(Fiber.await(fiber))
          })
      })
      const fiber = Effect.runFork(Effect.withScheduler(work, scheduler))
    })
    expect(await resume()).toMatchObject({ _tag: "Failure" })
  }
})
