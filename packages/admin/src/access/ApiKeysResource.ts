/**
 * `/api-keys`: the tokens with which programs call the admin API.
 */
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { ApiKeySummary } from "@effectmq/schemas/admin/ApiKeys"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { type ApiKey, apiKeys } from "@effectmq/schemas/metadata/ApiKey"
import * as Effect from "effect/Effect"
import { newApiKeyToken } from "../callers/apiKeyTokens.js"
import { digestOfToken } from "../callers/SignIns.js"
import { AdminError, audited, badRequest, created, done, notFound, ofMetadata, ok, okList, tenant } from "../http/AdminRequest.js"
import { checkFinalized } from "../http/checkFinalized.js"
import { handle } from "../http/handle.js"

const usualLifetimeMs = 90 * 86_400_000

const summaryOf = ({ name, tenant, value }: Omit<Definitions.Defined<ApiKey>, "revision">): ApiKeySummary => {
  const { createdAtMs, expiresAtMs, role } = value
  return { name, tenant, role, createdAtMs, expiresAtMs, isExpired: expiresAtMs <= Date.now() }
}

const find = Effect.fnUntraced(function* (name: string) {
  const tenantId = yield* tenant
  const key = Definitions.get((yield* Metadata).image(), apiKeys, tenantId, name)
  return key ?? (yield* notFound(`there is no API key ${name} in tenant ${tenantId}`))
})

const listKeys = handle(coreRoutes, "GET /api-keys", function* () {
  return yield* okList(Definitions.list((yield* Metadata).image(), apiKeys, yield* tenant), summaryOf)
})

const showKey = handle(coreRoutes, "GET /api-keys/:name", function* (request) {
  return ok(summaryOf(yield* find(request.params.name)))
})

const createKey = handle(coreRoutes, "POST /api-keys", function* (request) {
  const [tenantId, createdAtMs] = [yield* tenant, Date.now()]
  const { expiresAtMs = createdAtMs + usualLifetimeMs, name, role } = yield* request.body()
  if (expiresAtMs <= createdAtMs)
    return yield* badRequest("expiresAtMs: expected a time in the future, in milliseconds since 1970")
  yield* checkFinalized("an API key")
  const token = newApiKeyToken(tenantId, name)
  const value = { role, digest: digestOfToken(token), createdAtMs, expiresAtMs }
  yield* Effect.mapError(Definitions.change(tenantId, [Definitions.put(apiKeys, name, value, 0)]), (error) =>
    error._tag === "DefinitionChanged"
      ? new AdminError({ status: 409, error: "ApiKeyExists", message: `the API key ${name} already exists` })
      : ofMetadata(error)
  )
  yield* audited(tenantId, "api-key-create", name, `${role}, until ${new Date(expiresAtMs).toISOString()}`)
  return created({ ...summaryOf({ name, tenant: tenantId, value }), token })
})

const deleteKey = handle(coreRoutes, "DELETE /api-keys/:name", function* (request) {
  const { name, tenant: tenantId } = yield* find(request.params.name)
  yield* Effect.mapError(Definitions.change(tenantId, [Definitions.remove(apiKeys, name)]), ofMetadata)
  yield* audited(tenantId, "api-key-delete", name)
  return done
})

export const handlers = [listKeys, showKey, createKey, deleteKey]
