/**
 * Whether the caller's role opens a route. Every route of the admin API passes here, and with them RabbitMQ's HTTP API and watched paths.
 */
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import { AdminCaller, mayAs } from "../AdminCaller.js"
import { forbidden } from "./CallerRights.js"
import { type RouteWords, scopeOf } from "../http/Routes.js"

/** A route that is not described is for the administrators of the cluster. */
export const checkRoute = (words: Partial<RouteWords> = {}) =>
  Effect.gen(function* () {
    const { role = "administrator" } = words
    if (role === "anybody") return
    const caller = yield* AdminCaller
    if (caller.tag !== undefined && (words.tag === "management" || words.tag === caller.tag)) return
    if (!mayAs(caller, role)) return yield* forbidden(`this requires the role ${role} in the admin API`)
    if (caller.tenant === undefined) return
    const scope = scopeOf(words)
    const limit = `the role of user ${caller.user} is limited to the tenant ${caller.tenant}`
    if (scope === "cluster") return yield* forbidden(`${limit}, and this concerns the whole cluster`)
    // The handler reads the same parsed parameters, so no spelling can mean another tenant there.
    const { tenant = defaultTenant } = yield* HttpServerRequest.ParsedSearchParams
    if (scope === "tenant" && tenant !== caller.tenant) return yield* forbidden(`${limit}: name it in the request`)
  })
