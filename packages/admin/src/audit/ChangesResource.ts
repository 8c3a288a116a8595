/**
 * `/changes`: the recent changes and their authors.
 */
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { RecentChanges } from "@effectmq/security/RecentChanges"
import { ok } from "../http/AdminRequest.js"
import { handle } from "../http/handle.js"

export const handlers = [
  handle(coreRoutes, "GET /changes", function* (request) {
    const { limit } = yield* request.query()
    return ok((yield* RecentChanges).all().slice(0, limit))
  })
]
