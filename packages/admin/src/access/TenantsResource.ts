/**
 * `/tenants`: namespaces and what may be used within them. What the clients of a tenant left in the broker goes with it.
 */
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import { sameTenant } from "@effectmq/metadata/core/deciders/preconditions"
import { refusalOfDeletion } from "@effectmq/metadata/core/deciders/decideTenant"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { TenantSummary } from "@effectmq/schemas/admin/Tenants"
import type { PutTenantBody } from "@effectmq/schemas/admin/Tenants"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import type { Tenant, TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { AdminCaller } from "../AdminCaller.js"
import { forbidden } from "../callers/CallerRights.js"
import { handle } from "../http/handle.js"
import { checkConsent } from "../callers/checkConsent.js"
import { deleteUnusedTenant } from "./deleteUnusedTenant.js"
import { deleteWholeTenant } from "./deleteWholeTenant.js"
import { tenantContents } from "./tenantContents.js"
import { IsViewCall } from "../callers/IsViewCall.js"
import { firstOf } from "../http/NamePages.js"
import { clear } from "./TenantRemoval.js"
import {
  AdminError,
  audited,
  checkIfMatch,
  created,
  done,
  notFound,
  ofMetadata,
  ok,
  okList,
  readThenWrite
} from "../http/AdminRequest.js"

const summaryOf = ({ tenant, quota, defaultQueueType, createdAtMs }: Tenant): TenantSummary => ({
  name: tenant,
  ...quota,
  defaultQueueType,
  createdAtMs
})

const find = (name: string) => Effect.map(Metadata, (metadata) => metadata.image().tenantsById.get(name))

const show = (name: string) =>
  Effect.flatMap(find(name), (tenant) =>
    tenant === undefined ? Effect.fail(notFound(`there is no tenant ${name}`)) : Effect.succeed(summaryOf(tenant))
  )

const quotaOf = (wished: PutTenantBody, known: TenantQuota): TenantQuota =>
  Object.fromEntries(Object.entries({ ...known, ...wished }).filter(([, limit]) => limit !== null && limit !== undefined))

const listTenants = handle(coreRoutes, "GET /tenants", function* () {
  const { tenant: own } = yield* AdminCaller
  // The table is in the order of names.
  const tenants = (yield* Metadata).image().tenantsById.values()
  const { items } = yield* firstOf(tenants, ({ tenant }) => tenant === (own ?? tenant), Number.POSITIVE_INFINITY)
  return yield* okList(items, summaryOf)
})

const showTenant = handle(coreRoutes, "GET /tenants/:name", function* (request) {
  const { name } = request.params
  const { tenant: own = name } = yield* AdminCaller
  if (own !== name) return yield* forbidden(`the caller's role is limited to the tenant ${own}`)
  return ok(yield* show(name))
})

const putTenant = handle(coreRoutes, "PUT /tenants/:name", function* (request) {
  const { name } = request.params
  const { defaultQueueType, ...wished } = yield* request.body()
  const mustBeNew = (yield* HttpServerRequest.HttpServerRequest).headers["if-none-match"] === "*"
  const [metadata, controller] = [yield* Metadata, yield* Controller]
  /** Answers whether the tenant is new. */
  const attempt = Effect.gen(function* () {
    const image = metadata.image()
    const known = image.tenantsById.get(name)
    yield* checkIfMatch(`tenant ${name}`, known && summaryOf(known))
    if (known !== undefined && mustBeNew)
      return yield* new AdminError({ status: 412, error: "TenantExists", message: `tenant ${name} already exists` })
    const fields = { ...(yield* stamp), tenant: name, quota: quotaOf(wished, known?.quota ?? {}), defaultQueueType }
    yield* known === undefined
      ? controller.submit({ _tag: "CreateTenant", ...fields })
      : controller.submit({ _tag: "ConfigureTenant", ...fields, preconditions: [sameTenant(image, name)] })
    return known === undefined
  })
  // If another request has just created the tenant, this one changes it.
  const isNew = yield* readThenWrite(Effect.catchTag(attempt, "TenantExists", () => Effect.andThen(metadata.sync, attempt)))
  yield* audited(name, isNew ? "tenant-create" : "tenant-configure", name)
  return (isNew ? created : ok)(yield* show(name))
})

/** Fails if the tenant cannot be deleted at all. */
const contentsOf = Effect.fnUntraced(function* (name: string) {
  const image = (yield* Metadata).image()
  const refusal = refusalOfDeletion(image, name)
  if (refusal !== undefined && (refusal._tag === "UnknownTenant" || name === defaultTenant)) return yield* ofMetadata(refusal)
  return yield* tenantContents(image, name)
})

const showContents = handle(coreRoutes, "GET /tenants/:name/contents", function* (request) {
  return ok(yield* contentsOf(request.params.name))
})

const deleteTenant = handle(coreRoutes, "DELETE /tenants/:name", function* (request) {
  const { name } = request.params
  const query = yield* request.query()
  const { loss, needsConsent } = yield* contentsOf(name)
  // RabbitMQ's HTTP API deletes a virtual host with its users and queues, but never with topics.
  const isViewCall = yield* IsViewCall
  if (needsConsent && !isViewCall) {
    yield* checkConsent(query, Effect.succeed(loss))
    yield* deleteWholeTenant(name)
  } else yield* Effect.mapError(deleteUnusedTenant(name, isViewCall), ofMetadata)
  // Other nodes do the same; who asked hears of it when this one is done.
  yield* clear(name)
  yield* audited(name, "tenant-delete", name)
  return done
})

export const handlers = [listTenants, showTenant, putTenant, showContents, deleteTenant]
