import { expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { SharedChecks } from "../src/authentication/SharedChecks.js"
import * as PasswordHash from "../src/PasswordHash.js"

const started = <A, E>(effect: Effect.Effect<A, E>) =>
  Effect.tap(Effect.forkChild(effect), Effect.repeat(Effect.yieldNow, { times: 3 }))

it.live("a shared check outlives the client that began it, and ends with the last client", () =>
  Effect.gen(function* () {
    const checks = new SharedChecks<number, never>()
    const [result, interrupted] = [yield* Deferred.make<number>(), yield* Deferred.make<void>()]
    const first = yield* started(checks.run("a", Deferred.await(result)))
    const second = yield* started(checks.run("a", Effect.succeed(2)))
    yield* Fiber.interrupt(first)
    yield* Deferred.succeed(result, 1)
    expect(yield* Fiber.join(second)).toBe(1)

    const endless = Effect.onInterrupt(Effect.never, () => Deferred.succeed(interrupted, undefined))
    yield* Fiber.interrupt(yield* started(checks.run("a", endless)))
    yield* Deferred.await(interrupted)
    expect(yield* checks.run("a", Effect.succeed(3))).toBe(3)
  })
)

it.live("a password whose client gave up during the hashing needs no hashing at the next attempt", () =>
  Effect.gen(function* () {
    const passwords = PasswordHash.make({ costLog2: 10 })
    const password = Buffer.from("right")
    const passwordHash = yield* passwords.hash(password)
    yield* Fiber.interrupt(yield* started(passwords.verify(password, passwordHash)))
    expect(passwords.isCached(password, { passwordHash })).toBe(true)
  })
)
