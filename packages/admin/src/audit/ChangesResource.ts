/**
 * `/changes`: what was changed of late, and by whom.
 */
import { RecentChanges } from "@effectmq/security/RecentChanges"
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as Effect from "effect/Effect"
import { ok, query } from "../http/AdminRequest.js"
import { ChangesQuery } from "../http/Queries.js"

export const router = HttpRouter.empty.pipe(
  HttpRouter.get(
    "/changes",
    Effect.gen(function* () {
      const { limit } = yield* query(ChangesQuery)
      return ok((yield* RecentChanges).all().slice(0, limit))
    })
  )
)
