/**
 * Makes the listener for the requests of one of Node's HTTP servers.
 */
import * as NodeHttpServer from "@effect/platform-node/NodeHttpServer"
import * as Effect from "effect/Effect"
import * as HttpMiddleware from "effect/http/HttpMiddleware"
import * as Scope from "effect/Scope"
import type { Responder } from "./dispatch.js"

/**
 * The requests run in a scope that is never closed. The caller's scope would interrupt them before the server has given them time to finish,
 * and would wait without a limit for those that cannot be interrupted. Closing their connections interrupts them instead.
 */
export const requestListenerOf = <E, R>(responder: Responder<E, R>) =>
  Effect.flatMap(Scope.make(), (scope) => NodeHttpServer.makeHandler(HttpMiddleware.withLoggerDisabled(responder), { scope }))
