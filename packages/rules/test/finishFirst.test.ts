import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { expect, it } from "vitest"
import { finishFirst } from "../src/delivery/finishFirst.js"

it.each([
  { answerMs: 1500, isPointless: false, events: ["answered at 1500", "stopped at 1500"] },
  { answerMs: 9000, isPointless: false, events: ["aborted at 2000", "stopped at 2000"] },
  { answerMs: 1500, isPointless: true, events: ["aborted at 0", "stopped at 0"] }
])("a reader that is stopped during a send of $answerMs ms: $events", async ({ answerMs, events, isPointless }) => {
  const seen: Array<string> = []
  const note = (what: string) => Effect.map(Clock.currentTimeMillis, (nowMs) => void seen.push(`${what} at ${nowMs}`))
  const send = Effect.sleep(answerMs).pipe(
    Effect.andThen(note("answered")),
    Effect.onInterrupt(() => note("aborted"))
  )
  const scenario = Effect.gen(function* () {
    const reader = yield* Effect.forkChild(
      Effect.andThen(
        finishFirst(send, () => isPointless),
        note("continued")
      )
    )
    yield* TestClock.adjust(0)
    const stopping = yield* Effect.forkChild(Effect.andThen(Fiber.interrupt(reader), note("stopped")))
    for (let step = 0; step < 6; step++) {
      yield* TestClock.adjust(500)
      // Further interruptions, such as a handover during a pause, do not shorten the wait.
      reader.interruptUnsafe()
    }
    yield* Fiber.join(stopping)
  })
  await Effect.runPromise(Effect.provide(scenario, TestClock.layer()))
  expect(seen).toEqual(events)
})
