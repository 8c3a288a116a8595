/**
 * `/storage`: topics that lie in a store which outlives the cluster.
 */
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as Effect from "effect/Effect"
import * as TopicKeeper from "@effectmq/cluster/TopicKeeper"
import { AdminError, audited, ok } from "../http/AdminRequest.js"

const open = Effect.gen(function* () {
  const topics = yield* Effect.mapError(
    TopicKeeper.openAll,
    ({ _tag, message }) => new AdminError({ status: 503, error: _tag, message })
  )
  for (const { name, state, tenant } of topics) if (state === "opened") yield* audited(tenant, "topic-open", name)
  return ok(topics)
})

export const router = HttpRouter.empty.pipe(HttpRouter.post("/storage/open", open))
