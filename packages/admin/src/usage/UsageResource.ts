/**
 * `/usage`: what tenants use, beside their limits. A role that is limited to a tenant sees only that one.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import * as Effect from "effect/Effect"
import { AdminCaller } from "../AdminCaller.js"
import { forbidden } from "../callers/CallerRights.js"
import { AdminError, notFound, ok, okList } from "../http/AdminRequest.js"
import { handle } from "../http/handle.js"
import { firstOf } from "../http/NamePages.js"
import { ClusterUsage } from "./ClusterUsage.js"

const notCounted = () =>
  new AdminError({ status: 501, error: "NotImplemented", message: "only the whole server counts the usage of tenants" })

const clusterUsage = Effect.flatMap(Effect.serviceOption(ClusterUsage), (usage) => Effect.fromOption(usage, notCounted))

const listUsage = handle(coreRoutes, "GET /usage", function* () {
  const { tenant: own } = yield* AdminCaller
  const usage = yield* clusterUsage
  const tenants = (yield* Metadata).image().tenantsById.values()
  const { items } = yield* firstOf(tenants, ({ tenant }) => tenant === (own ?? tenant), Number.POSITIVE_INFINITY)
  return yield* okList(items, usage.of)
})

const showUsage = handle(coreRoutes, "GET /tenants/:name/usage", function* (request) {
  const { name } = request.params
  const { tenant: own = name } = yield* AdminCaller
  if (own !== name) return yield* forbidden(`the caller's role is limited to the tenant ${own}`)
  const tenant = (yield* Metadata).image().tenantsById.get(name)
  if (tenant === undefined) return yield* notFound(`there is no tenant ${name}`)
  return ok((yield* clusterUsage).of(tenant))
})

export const handlers = [listUsage, showUsage]
