/**
 * What the audit trail learns of every route, whoever added it: who is behind its changes, that it was refused, and that it was called to
 * change something, unless it says what in its own words. Its answer waits until that is stored.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { actingAs, actorOf } from "@effectmq/security/audit/AuditActor"
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import { RecentChanges } from "@effectmq/security/RecentChanges"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as Effect from "effect/Effect"
import { AdminCaller } from "../AdminCaller.js"
import type { Gate } from "../callers/AdminGuard.js"
import { AdminError, noteImageBefore } from "../http/AdminRequest.js"

export const auditedRoute = <A, E, R>(handler: Effect.Effect<A, E, R>) =>
  Effect.gen(function* () {
    const trail = yield* AuditTrail
    const { address, user } = yield* AdminCaller
    const { method, url } = yield* HttpServerRequest.HttpServerRequest
    const isRead = method === "GET" || method === "HEAD"
    if (trail === undefined && isRead) return yield* handler
    const actor = actorOf("admin API", user, address)
    const entry = () => {
      const [target, parameters] = url.split("?")
      return { tenant: new URLSearchParams(parameters).get("tenant") ?? "", by: actor.by, address, action: method, target }
    }
    const answer = yield* Effect.tapError(actingAs(actor, Effect.andThen(noteImageBefore, handler)), (error) =>
      Effect.sync(() => {
        if (error instanceof AdminError && error.status === 403) trail?.record("access", { kind: "denied", ...entry() })
      })
    )
    if (isRead) return answer
    yield* (yield* RecentChanges).stored ?? Effect.void
    if (trail === undefined) return answer
    if (actor.isRecorded !== true) trail.record("changes", { kind: "admin-call", ...entry() })
    yield* trail.stored("changes")
    return answer
  })

/** No `Authenticator` sees these, and no route is reached. Until the scope ends. */
export const auditWrongTokens = (gate: Gate) =>
  Effect.gen(function* () {
    const trail = yield* AuditTrail
    if (trail === undefined) return
    const entry = { kind: "login-failed", tenant: defaultTenant, clientId: "admin API", detail: "not the admin token" } as const
    gate.onWrongToken = (address) => trail.record("access", { ...entry, address })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        gate.onWrongToken = undefined
      })
    )
  })
