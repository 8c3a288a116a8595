/**
 * `/client-errors`: what went wrong for clients of late.
 */
import * as HttpRouter from "@effect/platform/HttpRouter"
import { RecentErrors } from "@effectmq/security/RecentErrors"
import * as Effect from "effect/Effect"
import { knownTenant, ok, query } from "../http/AdminRequest.js"
import { firstOf } from "../http/NamePages.js"
import { ClientErrorsQuery } from "../http/Queries.js"

const listClientErrors = Effect.gen(function* () {
  const { contains = "", limit, tenant: tenantId } = yield* query(ClientErrorsQuery)
  yield* knownTenant(tenantId)
  const all = (yield* RecentErrors).all(tenantId)
  const sought = contains.toLowerCase()
  const { items, more } = yield* firstOf(all, ({ clientId }) => clientId.toLowerCase().includes(sought), limit)
  return ok({ clients: items, more })
})

export const router = HttpRouter.get(HttpRouter.empty, "/client-errors", listClientErrors)
