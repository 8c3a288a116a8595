/**
 * `/sealed`: the topics, filters and exchanges that take only sealed payloads.
 */
import { filterError } from "@effectmq/messaging/topics/core/TopicFilter"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { SealedDestination, sealedDestinations, sealedName } from "@effectmq/schemas/metadata/Sealing"
import * as Effect from "effect/Effect"
import { audited, badRequest, decoded, done, notFound, ofMetadata, ok, pathPart, tenant } from "../http/AdminRequest.js"
import type { Routes } from "../http/Routes.js"
import { handle, routesOf } from "../http/handle.js"

const destination = Effect.flatMap(Effect.all({ target: pathPart("target"), name: pathPart("name") }), (parts) =>
  decoded(SealedDestination, parts, false)
)

const list = handle(coreRoutes, "GET /sealed", function* () {
  const tenantId = yield* tenant
  return ok(Definitions.list((yield* Metadata).image(), sealedDestinations, tenantId).map(({ value }) => value))
})

const put = handle(coreRoutes, "PUT /sealed/:target/:name", function* () {
  const [tenantId, wished] = [yield* tenant, yield* destination]
  const problem = wished.target === "filter" ? filterError(wished.name, { lengthMax: 1000, levelsMax: 1000 }) : undefined
  if (problem !== undefined) return yield* Effect.fail(badRequest(problem))
  yield* Effect.mapError(
    Definitions.change(tenantId, [Definitions.put(sealedDestinations, sealedName(wished), wished)]),
    ofMetadata
  )
  yield* audited(tenantId, "sealed-put", sealedName(wished))
  return ok(wished)
})

const remove = handle(coreRoutes, "DELETE /sealed/:target/:name", function* () {
  const [tenantId, name] = [yield* tenant, sealedName(yield* destination)]
  if (Definitions.get((yield* Metadata).image(), sealedDestinations, tenantId, name) === undefined) {
    return yield* Effect.fail(notFound(`${name} does not require sealed payloads`))
  }
  yield* Effect.mapError(Definitions.change(tenantId, [Definitions.remove(sealedDestinations, name)]), ofMetadata)
  yield* audited(tenantId, "sealed-delete", name)
  return done
})

export const handlers = [list, put, remove]

export const routes: Routes = /* @__PURE__ */ routesOf(coreRoutes, handlers)
