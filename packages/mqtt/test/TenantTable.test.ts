/** How long a shard group waits for its wills and for the last records of its sessions. */
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { expect, it, vi } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"

const run = (test: Effect.Effect<void>) => Effect.runPromise(Effect.provide(test, TestClock.layer()))

it("waits for wills as long as some are finished, and for no more than ten seconds after the last one", async () => {
  const { tenant, tenants } = await MqttWorld.make()
  tenant.registry.wills.publishingCount = 100
  await run(
    Effect.gen(function* () {
      const waiting = yield* Effect.forkChild(tenants.willsPublished)
      for (let round = 0; round < 5; round++) {
        yield* TestClock.adjust("4 seconds")
        tenant.registry.wills.publishingCount--
      }
      expect(waiting.pollUnsafe()).toBeUndefined()
      yield* TestClock.adjust("10 seconds")
      expect(waiting.pollUnsafe()).not.toBeUndefined()
    })
  )
})

it("gives a million sessions three minutes to be saved", async () => {
  const { tenant, tenants } = await MqttWorld.make()
  vi.spyOn(tenant.registry, "size", "get").mockReturnValue(1_000_000)
  vi.spyOn(tenant.store, "save").mockImplementation(() => {})
  await run(
    Effect.gen(function* () {
      const saving = yield* Effect.forkChild(tenants.saveAll)
      yield* TestClock.adjust("3 minutes")
      expect(saving.pollUnsafe()).toBeUndefined()
      yield* TestClock.adjust("1 minute")
      expect(saving.pollUnsafe()).not.toBeUndefined()
    })
  )
})
