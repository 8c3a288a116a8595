/** The test clock stands still unless a test moves it, so a wait for the time limit would hang the test. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as FiberRef from "effect/FiberRef"
import * as Option from "effect/Option"
import * as TestClock from "effect/TestClock"
import * as Timeouts from "../src/clock/Timeouts.js"

const forms: ReadonlyArray<
  readonly [string, (effect: Effect.Effect<number, string>) => Effect.Effect<unknown, unknown>, unknown]
> = [
  [
    "timeout",
    (effect) => Effect.catchTag(Timeouts.timeout(effect, 1000), "TimeoutException", () => Effect.succeed("late")),
    "late"
  ],
  ["timeoutOption", (effect) => Effect.map(Timeouts.timeoutOption(effect, 1000), Option.getOrNull), null],
  ["timeoutFail", Timeouts.timeoutFail({ duration: 1000, onTimeout: () => "late" }), Exit.fail("late")],
  ["timeoutTo", Timeouts.timeoutTo({ duration: 1000, onSuccess: (value: number) => value, onTimeout: () => "late" }), "late"]
]

/** Starts an effect that never ends under the timeout, and waits until it runs. `steps` records the order of the finalizers. */
const startEndless = (limited: (typeof forms)[number][1]) =>
  Effect.gen(function* () {
    const [steps, started] = [[] as Array<string>, yield* Effect.makeLatch()]
    const note = (step: string) => Effect.ensuring(Effect.map(Effect.yieldNow(), () => steps.push(step)))
    const fiber = yield* Effect.fork(limited(Effect.zipRight(started.open, Effect.never).pipe(note("inner"))).pipe(note("outer")))
    yield* started.await
    return { fiber, steps }
  })

for (const [name, limited, late] of forms) {
  it.effect(`${name} can be interrupted before the time is up, and stops its effect first`, () =>
    Effect.gen(function* () {
      const { fiber, steps } = yield* startEndless(limited)
      expect(Exit.isInterrupted(yield* Fiber.interrupt(fiber))).toBe(true)
      expect(steps).toEqual(["inner", "outer"])
    })
  )

  it.effect(`${name} does not delay the failure of a concurrent effect`, () =>
    Effect.gen(function* () {
      const started = yield* Effect.makeLatch()
      const parts = [limited(Effect.zipRight(started.open, Effect.never)), Effect.zipRight(started.await, Effect.fail("other"))]
      expect(yield* Effect.flip(Effect.all(parts, { concurrency: "unbounded" }))).toBe("other")
    })
  )

  it.effect(`${name} stops its effect when the time is up`, () =>
    Effect.gen(function* () {
      const { fiber, steps } = yield* startEndless(limited)
      yield* TestClock.adjust(1000)
      expect(yield* Fiber.await(fiber)).toEqual(Exit.isExit(late) ? late : Exit.succeed(late))
      expect(steps).toEqual(["inner", "outer"])
    })
  )

  it.effect(`${name} passes on the result, the error and the fiber's changed references`, () =>
    Effect.gen(function* () {
      const reference = FiberRef.unsafeMake("before")
      expect(yield* limited(Effect.as(FiberRef.set(reference, "after"), 7))).toBe(7)
      expect(yield* FiberRef.get(reference)).toBe("after")
      expect(yield* Effect.flip(limited(Effect.fail("wrong")))).toBe("wrong")
    })
  )
}

it.effect("a timeout in a finalizer gives its effect the whole time", () =>
  Effect.gen(function* () {
    const started = yield* Effect.makeLatch()
    let result: Option.Option<number> | undefined
    const cleanUp = Effect.map(
      Timeouts.timeoutOption(Effect.interruptible(Effect.delay(Effect.succeed(7), 999)), 1000),
      (found) => {
        result = found
      }
    )
    const fiber = yield* Effect.fork(Effect.ensuring(Effect.zipRight(started.open, Effect.never), cleanUp))
    yield* started.await
    yield* Fiber.interruptFork(fiber)
    yield* TestClock.adjust(999)
    yield* Fiber.await(fiber)
    expect(result).toEqual(Option.some(7))
  })
)
