/**
 * Changes that were begun are done whole, with all they bring along, whether or not their caller still listens: a tenant is not deleted
 * without its sessions, and no change is without its line in the audit.
 */
import type { Responder } from "./dispatch.js"
import type { AdminError } from "./AdminRequest.js"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import type { RouteNotFound } from "effect/http/HttpServerError"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as FiberSet from "effect/FiberSet"
import type { Scope } from "effect/Scope"

/** How long the end of the node waits for changes whose callers have gone. */
const endWait = "2 seconds"

type Whole = <R>(app: Responder<AdminError | RouteNotFound, R>) => Responder<AdminError | RouteNotFound, R>

export const make: Effect.Effect<Whole, never, Scope> = Effect.gen(function* () {
  const changes = yield* FiberSet.make<unknown, unknown>()
  // The set would keep its first failure for ever, and with the error's stack the whole body of that request.
  yield* Deferred.succeed(changes.deferred, undefined)
  yield* Effect.addFinalizer(() => FiberSet.awaitEmpty(changes).pipe(Effect.interruptible, Effect.timeoutOption(endWait)))
  const whole: Whole = (app) =>
    Effect.flatMap(HttpServerRequest.HttpServerRequest, ({ method }) =>
      method === "GET" ? app : Effect.flatMap(FiberSet.run(changes, app), Fiber.join)
    )
  return whole
})
