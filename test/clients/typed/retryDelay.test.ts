import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { expect, it } from "vitest"
import { retryDelay } from "../../../packages/client/src/amqp/retryDelay.js"

const delayOf = (schedule: Schedule.Schedule<unknown, string>, count: number, elapsedMs: number) =>
  Effect.runSync(retryDelay(schedule, "error", { count, firstFailedAtMs: 1_000_000, nowMs: 1_000_000 + elapsedMs }))

it("continues a schedule at the given attempt, until it ends", () => {
  const schedule = Schedule.max([Schedule.exponential("1 second"), Schedule.recurs(5)])
  const delays = [1, 2, 3, 4, 5, 6].map((count) => delayOf(schedule, count, 1000 * (2 ** (count - 1) - 1)))
  expect(delays).toEqual([1000, 2000, 4000, 8000, 16_000, undefined])
})

it("measures a schedule's duration from the first failure", () => {
  const schedule = Schedule.while(Schedule.spaced("1 second"), ({ elapsed }) => elapsed < 10_000)
  expect([delayOf(schedule, 2, 9000), delayOf(schedule, 2, 11_000)]).toEqual([1000, undefined])
})
