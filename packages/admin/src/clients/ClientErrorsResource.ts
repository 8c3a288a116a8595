/**
 * `/client-errors`: what went wrong for clients of late.
 */
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { RecentErrors } from "@effectmq/security/RecentErrors"
import { knownTenant, ok } from "../http/AdminRequest.js"
import { firstOf } from "../http/NamePages.js"
import { handle } from "../http/handle.js"

export const handlers = [
  handle(coreRoutes, "GET /client-errors", function* (request) {
    const { contains = "", limit, tenant: tenantId } = yield* request.query()
    yield* knownTenant(tenantId)
    const all = (yield* RecentErrors).all(tenantId)
    const sought = contains.toLowerCase()
    const { items, more } = yield* firstOf(all, ({ clientId }) => clientId.toLowerCase().includes(sought), limit)
    return ok({ clients: items, more })
  })
]
