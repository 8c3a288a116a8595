/**
 * `/bans`: who may not connect. Clients that are connected and fall under a new ban are ended by the protocol.
 */
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { BanKind } from "@effectmq/schemas/metadata/Ban"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { banKey, nameKey } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { tenantRoleOf } from "@effectmq/security/acl/Roles"
import { Bans } from "@effectmq/security/Bans"
import { findBan } from "@effectmq/security/login/Rights"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { AdminCaller, mayAs } from "../AdminCaller.js"
import { forbidden } from "../callers/CallerRights.js"
import { audited, badRequest, done, knownTenant, ofMetadata, ok, okList, pathPart, tenant } from "../http/AdminRequest.js"
import { firstOf } from "../http/NamePages.js"
import { handle } from "../http/handle.js"

const ban = Effect.gen(function* () {
  const given = yield* pathPart("kind")
  const kind = yield* Effect.mapError(Schema.decodeUnknownEffect(BanKind)(given), () =>
    badRequest(`invalid ban kind ${given}: expected user, clientId, address or pattern`)
  )
  return { tenant: yield* tenant, kind, value: yield* pathPart("value") }
})

/** A ban also closes the admin API, so an operator could shut out those who are above it. */
const checkMayBan = ({ kind, tenant, value: user }: Effect.Success<typeof ban>) =>
  Effect.gen(function* () {
    const caller = yield* AdminCaller
    if (kind !== "user" || mayAs(caller, "administrator")) return
    if (user === caller.user) return yield* forbidden("only an administrator may set or lift the caller's own ban")
    const role = tenantRoleOf((yield* Metadata).image(), { tenant, user }, yield* Clock.currentTimeMillis)
    if (role === "administrator") return yield* forbidden("only an administrator may ban an administrator, or lift that ban")
  })

const listBans = handle(coreRoutes, "GET /bans", function* () {
  const tenantId = yield* tenant
  const nowMs = yield* Clock.currentTimeMillis
  const bans = (yield* Metadata).image().bansByKey.valuesWithPrefix(nameKey(tenantId, ""))
  const { items } = yield* firstOf(bans, ({ untilMs }) => untilMs === undefined || untilMs > nowMs, Number.POSITIVE_INFINITY)
  return yield* okList(items)
})

const matchBan = handle(coreRoutes, "GET /bans/match", function* (request) {
  const { address = "", clientId, tenant: tenantId, user } = yield* request.query()
  const subject = { tenant: yield* knownTenant(tenantId), clientId, user, address }
  const found = findBan(yield* Bans, subject, yield* Clock.currentTimeMillis)
  return ok({ ban: found && { kind: found.kind, value: found.value, reason: found.reason, untilMs: found.untilMs } })
})

const putBan = handle(coreRoutes, "PUT /bans/:kind/:value", function* (request) {
  const which = yield* ban
  yield* checkMayBan(which)
  const wished = yield* request.body()
  const command = { _tag: "PutBan", ...(yield* stamp), ...which, ...wished, by: "admin" } as const
  yield* Effect.mapError((yield* Controller).submit(command), ofMetadata)
  yield* audited(which.tenant, "ban-put", `${which.kind} ${which.value}`)
  return ok((yield* Metadata).image().bansByKey.get(banKey(which))!)
})

const deleteBan = handle(coreRoutes, "DELETE /bans/:kind/:value", function* () {
  const command = { _tag: "DeleteBan", ...(yield* stamp), ...(yield* ban) } as const
  yield* checkMayBan(command)
  yield* Effect.mapError((yield* Controller).submit(command), ofMetadata)
  yield* audited(command.tenant, "ban-delete", `${command.kind} ${command.value}`)
  return done
})

export const handlers = [listBans, matchBan, putBan, deleteBan]
