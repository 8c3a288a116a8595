import { expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { makeTurns } from "../src/consumers/Turns.js"

it.effect("10,000 effects take turns in order, a few at a time, also where some fail", () =>
  Effect.gen(function* () {
    const inTurn = makeTurns(3)
    const numbers = Array.from({ length: 10_000 }, (_, number) => number)
    const begun: Array<number> = []
    let [running, most] = [0, 0]
    const work = (number: number) =>
      Effect.gen(function* () {
        begun.push(number)
        most = Math.max(most, ++running)
        yield* Effect.yieldNow()
        running--
        if (number % 7 === 0) yield* Effect.fail("failed")
      })
    yield* Effect.forEach(numbers, (number) => Effect.ignore(inTurn(work(number))), { concurrency: "unbounded" })
    expect([begun, most]).toEqual([numbers, 3])
  })
)

it.effect("an interrupted effect gives up its turn, or its place in the line", () =>
  Effect.gen(function* () {
    const inTurn = makeTurns(1)
    const hasBegun = yield* Deferred.make<void>()
    const holder = yield* Effect.fork(inTurn(Effect.zipRight(Deferred.succeed(hasBegun, undefined), Effect.never)))
    const waiter = yield* Effect.fork(inTurn(Effect.never))
    const last = yield* Effect.fork(inTurn(Effect.succeed("served")))
    yield* Deferred.await(hasBegun)
    yield* Fiber.interrupt(waiter)
    expect(last.unsafePoll()).toBeNull()
    yield* Fiber.interrupt(holder)
    expect([yield* Fiber.join(last), yield* inTurn(Effect.succeed("again"))]).toEqual(["served", "again"])
  })
)
