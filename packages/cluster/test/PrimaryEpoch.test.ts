import * as Latch from "effect/Latch"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it, vi } from "vitest"
import { PrimaryEpoch } from "../src/groups/PrimaryEpoch.js"

it.each([
  [["shard"], 1],
  [[], 0]
])("the time limit of a stop ends a handover only if the group has no volatile shards (%j)", (shards, transfers) =>
  Effect.gen(function* () {
    const [isClosing, isClosed] = [yield* Latch.make(), yield* Latch.make()]
    const sendVolatile = vi.fn(async () => {})
    const primaryEpoch = {
      replica: { options: { logEngine: { fenced: () => undefined }, volatileEngines: [{ list: Effect.succeed(shards) }] } },
      deactivate: () => Effect.andThen(isClosing.open, isClosed.await),
      openForDeparture: Effect.succeed,
      passedTo: () => ({}),
      propose: () => Effect.void
    }
    const handOver = Reflect.get(PrimaryEpoch.prototype, "handOver") as (...given: ReadonlyArray<unknown>) => Effect.Effect<void>
    const moving = yield* Effect.forkChild(handOver.call(primaryEpoch, { sendVolatile }, {}, { to: 2 }))
    yield* isClosing.await
    moving.interruptUnsafe()
    yield* Effect.yieldNow
    yield* Effect.andThen(isClosed.open, Fiber.await(moving))
    expect(sendVolatile).toHaveBeenCalledTimes(transfers)
  }).pipe(Effect.runPromise)
)
