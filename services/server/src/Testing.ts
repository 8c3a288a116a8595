/**
 * `import { startTestBroker } from "effectmq/testing"`: a broker for the tests of programs that know nothing of Effect.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import { makeTestBroker } from "./testing/makeTestBroker.js"
import type { RunningTestBroker, TestBrokerOptions } from "./TestBrokerService.js"

export type { PublishedMessage, RunningTestBroker, TestBrokerOptions, TestBrokerService } from "./TestBrokerService.js"

/** A test's output is its own; what goes wrong still shows. */
const quiet = Effect.provideService(References.MinimumLogLevel, "Warn")

/** Resolves once clients can connect. */
export const startTestBroker = (options: TestBrokerOptions = {}): Promise<RunningTestBroker> =>
  Effect.gen(function* () {
    const scope = yield* Scope.make()
    const { service } = yield* Effect.onError(Scope.provide(makeTestBroker(options), scope), (cause) =>
      Scope.close(scope, Exit.failCause(cause))
    )
    return { ...service, stop: () => Effect.runPromise(quiet(Scope.close(scope, Exit.void))) }
  }).pipe(quiet, Effect.runPromise)
