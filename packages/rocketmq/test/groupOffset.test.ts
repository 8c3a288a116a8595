import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { refused } from "@effectmq/schemas/rpc/ConsumerRpcs"
import { groupOffset } from "../src/remoting/consume.js"

const askWith = (Position: () => Effect.Effect<number, unknown>) => {
  const broker = { topics: { readable: () => ({ partitions: 1 }) }, consumers: { Position } }
  return Effect.forkChild(groupOffset({ broker, client: { group: String }, text: String, integer: () => 0 } as never))
}

const offline = Effect.fail(refused("elsewhere", "no node serves the shard group"))

it.effect("an offset query waits for a failover of the group's coordinator", () =>
  Effect.gen(function* () {
    let isOnline = false
    const query = yield* askWith(() => (isOnline ? Effect.succeed(42) : offline))
    yield* TestClock.adjust(10_000)
    isOnline = true
    yield* TestClock.adjust(1000)
    expect(yield* Fiber.join(query)).toEqual({ code: 0, fields: { offset: "42" } })
  })
)

it.effect("an offset query fails if the coordinator stays offline", () =>
  Effect.gen(function* () {
    const query = yield* askWith(() => offline)
    yield* TestClock.adjust(40_000)
    expect(yield* Effect.flip(Fiber.join(query))).toMatchObject({ reason: "elsewhere" })
  })
)
