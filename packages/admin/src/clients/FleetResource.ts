/**
 * What lets a fleet log in fast. `/devices`: users with generated secrets, which are shown once. `/password-policy`: a tenant's hash cost.
 */
import { retryOnConflict } from "@effectmq/metadata/commands/retryOnConflict"
import { sameUser } from "@effectmq/metadata/core/deciders/preconditions"
import { randomBytes } from "node:crypto"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { userOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { DeviceReport } from "@effectmq/schemas/admin/Users"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { passwordPolicies, passwordPolicyName } from "@effectmq/schemas/metadata/PasswordPolicy"
import {
  deviceRandomBytes,
  deviceSecretOf,
  isDeviceHash,
  withoutPreviousSecret,
  withPreviousSecret
} from "@effectmq/security/passwords/core/DeviceSecret"
import { passwordPolicyOf } from "@effectmq/security/authentication/TenantPasswords"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import { checkFinalized } from "../cluster/checkFinalized.js"
import { audited, badRequest, checkIfMatch, done, notFound, ok, okWithTag, readThenWrite, tenant } from "../http/AdminRequest.js"
import { handle } from "../http/handle.js"

/** Each is a change of its own; those that wait together are written together. */
const addedAtOnceMax = 64
const auditedNamesMax = 10

/** Answers with all that was stored also where some fail, because a secret cannot be read later. */
const addDevices = handle(coreRoutes, "POST /devices", function* (request) {
  const tenantId = yield* tenant
  const { names, overlapSeconds = 0, rotate } = yield* request.body()
  if (overlapSeconds > 0 && !rotate) return yield* badRequest("an overlap needs rotate")
  if (overlapSeconds > 0) yield* checkFinalized("an overlap of secrets")
  const untilMs = (yield* Clock.currentTimeMillis) + overlapSeconds * 1000
  const metadata = yield* Metadata
  const { submit } = yield* Controller
  let outage: string | undefined
  const add = (name: string) =>
    Effect.gen(function* () {
      const known = userOf(metadata.image(), tenantId, name)
      if (outage !== undefined) return { name, reason: outage }
      if (known !== undefined && !rotate) return { name, reason: "it already exists", isDevice: isDeviceHash(known.passwordHash) }
      if (known !== undefined && !isDeviceHash(known.passwordHash)) return { name, reason: "it is a user with a password" }
      const { passwordHash: newHash, secret } = deviceSecretOf(randomBytes(deviceRandomBytes))
      const previous = overlapSeconds > 0 ? known?.passwordHash : undefined
      const passwordHash = previous === undefined ? newHash : withPreviousSecret(newHash, previous, untilMs)
      const kept = { superuser: known?.superuser ?? false, ...(known?.role && { role: known.role }) }
      const user = { tenant: tenantId, name, passwordHash, ...kept, replacing: known?.passwordHash ?? null }
      yield* submit({ _tag: "PutUser", ...(yield* stamp), ...user, preconditions: [sameUser(tenantId, name, known)] })
      return { name, secret }
    }).pipe(
      retryOnConflict,
      Effect.catch(({ _tag, message }) => {
        if (_tag === "MetadataUnavailable") outage = message
        return Effect.succeed({ name, reason: message })
      })
    )
  const outcomes = yield* Effect.forEach(new Set(names), add, { concurrency: addedAtOnceMax })
  const report: DeviceReport = {
    devices: outcomes.flatMap(({ name, ...one }) =>
      "secret" in one && one.secret !== undefined ? [{ name, secret: one.secret }] : []
    ),
    skipped: outcomes.flatMap(({ name, ...one }) =>
      "reason" in one && one.reason !== undefined ? [{ name, ...one, reason: one.reason }] : []
    )
  }
  const { length } = report.devices
  const first = report.devices.slice(0, auditedNamesMax).map(({ name }) => name)
  const overlap = overlapSeconds > 0 ? `; the previous secrets work until ${new Date(untilMs).toISOString()}` : ""
  const detail = `${first.join(", ")}${length > first.length ? ", ..." : ""}${overlap}`
  if (length > 0) yield* audited(tenantId, "device-secrets", String(length), detail)
  return HttpServerResponse.setHeader(ok(report), "cache-control", "no-store")
})

const revokePreviousSecret = handle(coreRoutes, "DELETE /devices/:name/previous-secret", function* (request) {
  const tenantId = yield* tenant
  const { name } = request.params
  const attempt = Effect.gen(function* () {
    const known = userOf((yield* Metadata).image(), tenantId, name)
    if (known === undefined || !isDeviceHash(known.passwordHash))
      return yield* notFound(`there is no device ${name} in tenant ${tenantId}`)
    const passwordHash = withoutPreviousSecret(known.passwordHash)
    if (passwordHash === known.passwordHash) return false
    const { updatedAtMs: _, ...user } = known
    const preconditions = [sameUser(tenantId, name, known)]
    yield* (yield* Controller).submit({ _tag: "PutUser", ...(yield* stamp), ...user, passwordHash, preconditions })
    return true
  })
  if (yield* readThenWrite(attempt)) yield* audited(tenantId, "device-secret-revoke", name)
  return done
})

const showPolicy = handle(coreRoutes, "GET /password-policy", function* () {
  return okWithTag(passwordPolicyOf((yield* Metadata).image(), yield* tenant) ?? {})
})

/** A hash of a higher cost takes 32 or 64 MiB at once, which no relief can free. */
const usualCostMax = 14
const costlyHashBytes = 64 * 1024 * 1024

const putPolicy = handle(coreRoutes, "PUT /password-policy", function* (request) {
  const tenantId = yield* tenant
  const policy = yield* request.body()
  const attempt = Effect.gen(function* () {
    const { revision = 0, value = {} } =
      Definitions.get((yield* Metadata).image(), passwordPolicies, tenantId, passwordPolicyName) ?? {}
    yield* checkIfMatch("the password policy", value)
    const isRaised = (policy.hashCost ?? 0) > Math.max(usualCostMax, value.hashCost ?? 0)
    if (isRaised && (yield* MemoryBudget).of.passwordHash.bytesMax < costlyHashBytes)
      return yield* badRequest(`a hash cost above ${usualCostMax} needs a memory budget of 512 MiB for each process`)
    yield* Definitions.change(tenantId, [Definitions.put(passwordPolicies, passwordPolicyName, policy, revision)])
  })
  yield* readThenWrite(attempt)
  const detail = `hash cost ${policy.hashCost ?? "standard"}, imported hashes ${policy.keepImportedHashes === true ? "kept" : "replaced"}`
  yield* audited(tenantId, "password-policy", tenantId, detail)
  return ok(policy)
})

export const handlers = [addDevices, revokePreviousSecret, showPolicy, putPolicy]
