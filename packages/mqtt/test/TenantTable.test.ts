/** How long a shard group waits for its wills and for the last records of its sessions. */
import * as Effect from "effect/Effect"
import * as TestClock from "effect/TestClock"
import * as TestContext from "effect/TestContext"
import { expect, it, vi } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"

const run = (test: Effect.Effect<void>) => Effect.runPromise(Effect.provide(test, TestContext.TestContext))

it("waits for wills as long as some are finished, and for no more than ten seconds after the last one", async () => {
  const { tenant, tenants } = await MqttWorld.make()
  tenant.registry.publishingCount = 100
  await run(
    Effect.gen(function* () {
      const waiting = yield* Effect.fork(tenants.willsPublished)
      for (let round = 0; round < 5; round++) {
        yield* TestClock.adjust("4 seconds")
        tenant.registry.publishingCount--
      }
      expect(waiting.unsafePoll()).toBeNull()
      yield* TestClock.adjust("10 seconds")
      expect(waiting.unsafePoll()).not.toBeNull()
    })
  )
})

it("gives a million sessions three minutes to be saved", async () => {
  const { tenant, tenants } = await MqttWorld.make()
  vi.spyOn(tenant.registry, "size", "get").mockReturnValue(1_000_000)
  vi.spyOn(tenant.store, "save").mockImplementation(() => {})
  await run(
    Effect.gen(function* () {
      const saving = yield* Effect.fork(tenants.saveAll)
      yield* TestClock.adjust("3 minutes")
      expect(saving.unsafePoll()).toBeNull()
      yield* TestClock.adjust("1 minute")
      expect(saving.unsafePoll()).not.toBeNull()
    })
  )
})
