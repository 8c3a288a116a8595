/**
 * Shared by the tests of the typed client.
 */
import * as References from "effect/References"
import * as TestBroker from "@effectmq/server/TestBroker"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { until } from "../../support/Until.js"

export const runQuietly = <A, E>(effect: Effect.Effect<A, E, Scope.Scope>): Promise<A> =>
  effect.pipe(Effect.scoped, Effect.provideService(References.MinimumLogLevel, "None"), Effect.runPromise)

export const onTestBroker = <A, E>(effect: Effect.Effect<A, E, TestBroker.TestBrokerServices | Scope.Scope>): Promise<A> =>
  runQuietly(Effect.provide(Effect.scoped(effect), TestBroker.layer()))

export const eventually = (condition: () => boolean, what: string | (() => string), limitMs = 45_000): Effect.Effect<void> =>
  Effect.promise(() => until(condition, what, limitMs))

export const range = (count: number, first = 0): Array<number> => Array.from({ length: count }, (_, index) => first + index)
