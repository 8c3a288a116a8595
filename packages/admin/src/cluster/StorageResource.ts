/**
 * `/storage`: topics that lie in a store which outlives the cluster.
 */
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import * as Effect from "effect/Effect"
import * as TopicKeeper from "@effectmq/cluster/partitions/TopicKeeper"
import { AdminError, audited, ok } from "../http/AdminRequest.js"
import { handle } from "../http/handle.js"

export const handlers = [
  handle(coreRoutes, "POST /storage/open", function* () {
    const topics = yield* Effect.mapError(
      TopicKeeper.openAll,
      ({ _tag, message }) => new AdminError({ status: 503, error: _tag, message })
    )
    for (const { name, state, tenant } of topics) if (state === "opened") yield* audited(tenant, "topic-open", name)
    return ok(topics)
  })
]
