/**
 * `/users`: who may connect. A password is hashed here and never stored, shown or logged.
 */
import { sameUser } from "@effectmq/metadata/core/deciders/preconditions"
import type { UserImportReport, UserSummary } from "@effectmq/schemas/admin/Users"
import { differingFields } from "@effectmq/schemas/admin/Comparison"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { quotaName } from "@effectmq/schemas/metadata/Configs"
import type { User } from "@effectmq/schemas/metadata/User"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { configsKey, type Image, nameKey, userOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { isDeviceHash, previousSecretOf } from "@effectmq/security/passwords/core/DeviceSecret"
import { parsePasswordFileInSteps } from "@effectmq/security/passwords/core/MosquittoHash"
import { PasswordHash, type Secrets } from "@effectmq/security/PasswordHash"
import { passwordsOf } from "@effectmq/security/authentication/TenantPasswords"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import {
  AdminError,
  audited,
  badRequest,
  checkIfMatch,
  created,
  done,
  knownTenant,
  notFound,
  ofMetadata,
  ok,
  okList,
  readThenWrite,
  tenant
} from "../http/AdminRequest.js"
import { AdminCaller } from "../AdminCaller.js"
import { ServerSettings } from "../ServerSettings.js"
import { finds, firstOf } from "../http/NamePages.js"
import { checkConsent } from "../callers/checkConsent.js"
import { lossByUserDeletion } from "../topics/jobLoss.js"
import { handle } from "../http/handle.js"

const quotaOf = (image: Image, { name, tenant }: User): Pick<UserSummary, "kafkaQuota"> => {
  // Most clusters have no quotas, and a list would build a million keys in vain.
  if (image.configsByKey.size === 0) return {}
  const quota = image.configsByKey.get(configsKey({ tenant, kind: "quota", name: quotaName({ user: name }) }))
  return quota === undefined ? {} : { kafkaQuota: Object.fromEntries(quota.values.map(({ key, value }) => [key, Number(value)])) }
}

const summaryOf = (image: Image, user: User): UserSummary => ({
  tenant: user.tenant,
  name: user.name,
  superuser: user.superuser,
  hasPassword: user.passwordHash !== undefined,
  ...(isDeviceHash(user.passwordHash) ? { isDevice: true } : {}),
  previousSecretUntilMs: previousSecretOf(user.passwordHash, Date.now())?.untilMs,
  hasScram: (user.scram ?? user.scram512) !== undefined,
  ...(user.role === undefined ? {} : { role: user.role }),
  ...quotaOf(image, user),
  updatedAtMs: user.updatedAtMs
})

const show = (tenantId: string, name: string) =>
  Effect.flatMap(Metadata, (metadata) => {
    const user = userOf(metadata.image(), tenantId, name)
    return user === undefined
      ? Effect.fail(notFound(`there is no user ${name} in tenant ${tenantId}`))
      : Effect.succeed(summaryOf(metadata.image(), user))
  })

const isKnown = (name: string) => new AdminError({ status: 412, error: "UserExists", message: `user ${name} already exists` })

/** What of a user comes from its password. */
export const secretsOf = (
  password: string,
  withScram: boolean,
  tenantId: string = defaultTenant
): Effect.Effect<Secrets, AdminError, PasswordHash | Metadata> =>
  Effect.gen(function* () {
    const hashing = passwordsOf(yield* PasswordHash, (yield* Metadata).image(), tenantId)
    const bytes = Buffer.from(password, "utf8")
    const passwordHash = yield* hashing.hash(bytes)
    if (!withScram) return { passwordHash }
    if (hashing.scramSecrets !== undefined) return { passwordHash, ...(yield* hashing.scramSecrets(bytes)) }
    const scram = yield* hashing.scramVerifier(bytes)
    return scram === undefined ? { passwordHash } : { passwordHash, scram }
  }).pipe(Effect.mapError((error) => new AdminError({ status: 503, error: error._tag, message: error.message })))

/** Logins end when the salt changes, so a password that is set again must keep its secrets. */
export const hasPassword = (user: User | undefined, password: string): Effect.Effect<boolean, AdminError, PasswordHash> =>
  Effect.gen(function* () {
    if (user?.passwordHash === undefined) return false
    return yield* (yield* PasswordHash).verify(Buffer.from(password, "utf8"), user.passwordHash)
  }).pipe(Effect.mapError((error) => new AdminError({ status: 503, error: error._tag, message: error.message })))

const listUsers = handle(coreRoutes, "GET /users", function* (request) {
  const wished = yield* request.query()
  const tenantId = yield* knownTenant(wished.tenant)
  const image = (yield* Metadata).image()
  const { after, contains = "", limit = Number.POSITIVE_INFINITY } = wished
  const matches = finds(contains)
  const users = image.usersByName.valuesWithPrefix(nameKey(tenantId, ""), after)
  const { items } = yield* firstOf(users, ({ name }) => name !== after && matches(name), limit)
  return yield* okList(items, (user) => summaryOf(image, user))
})

const showUser = handle(coreRoutes, "GET /users/:name", function* (request) {
  return ok(yield* show(yield* tenant, request.params.name))
})

/** What stays of a user's secrets where it gets no other password. */
const keptSecrets = ({ passwordHash, scram, scram512 }: User, withScram: boolean): Secrets => ({
  ...(passwordHash === undefined ? {} : { passwordHash }),
  ...(scram === undefined || !withScram ? {} : { scram }),
  ...(scram512 === undefined || !withScram ? {} : { scram512 })
})

const putUser = handle(coreRoutes, "PUT /users/:name", function* (request) {
  const tenantId = yield* tenant
  const { name } = request.params
  const { password, role, scram, superuser } = yield* request.body()
  const metadata = yield* Metadata
  const { headers } = yield* HttpServerRequest.HttpServerRequest
  const mustBeNew = headers["if-none-match"] === "*"
  const attempt = Effect.gen(function* () {
    const image = metadata.image()
    const before = userOf(image, tenantId, name)
    yield* checkIfMatch(`user ${name}`, before && summaryOf(image, before))
    if (mustBeNew && before !== undefined) return yield* Effect.fail(isKnown(name))
    if (before === undefined && password === undefined) return yield* Effect.fail(badRequest(`a new user needs a password`))
    const kept = password === null ? undefined : before
    if (typeof password !== "string" && scram === true && kept?.scram === undefined) {
      return yield* Effect.fail(badRequest("SCRAM keys are derived from the password: provide it too"))
    }
    // A user without SCRAM keys does not get any with a new password either.
    const withScram = scram ?? (before?.passwordHash === undefined || before.scram !== undefined)
    const lacksKeys = withScram && (before?.scram === undefined || before.scram512 === undefined)
    const isNewPassword = typeof password === "string" && (lacksKeys || !(yield* hasPassword(before, password)))
    const made = isNewPassword ? yield* secretsOf(password, withScram, tenantId) : undefined
    const secrets = made ?? (kept === undefined ? {} : keptSecrets(kept, withScram))
    const hasRole = role === undefined ? before?.role : (role ?? undefined)
    // A leader that ignores preconditions still checks the hash.
    const replacing = before === undefined ? null : before.passwordHash
    const reply = yield* (yield* Controller).submit({
      _tag: "PutUser",
      ...(yield* stamp),
      tenant: tenantId,
      name,
      superuser: superuser ?? before?.superuser ?? false,
      ...(hasRole === undefined ? {} : { role: hasRole }),
      ...secrets,
      ...(replacing === undefined ? {} : { replacing }),
      preconditions: [sameUser(tenantId, name, before)]
    })
    return { isNew: reply.created, isNewPassword }
  })
  const { isNew, isNewPassword } = yield* readThenWrite(attempt)
  yield* audited(tenantId, isNewPassword ? "user-put-password" : "user-put", name)
  return (isNew ? created : ok)(yield* show(tenantId, name))
})

/** An account that was imported from RabbitMQ has the same password in several tenants. */
const sharesPassword = (image: Image, { name, passwordHash, tenant: own }: User): boolean =>
  [...image.tenantsById.keys()].some((other) => other !== own && userOf(image, other, name)?.passwordHash === passwordHash)

/**
 * The answer confirms a guess. The caller could replace this password anyway, so wrong guesses are only recorded. A tenant's administrator
 * must not try one that also opens another tenant, so such a password always counts as different.
 */
const confirmsPassword = Effect.fnUntraced(function* (tenantId: string, name: string, password: string) {
  const image = (yield* Metadata).image()
  const user = userOf(image, tenantId, name)
  if (user?.passwordHash === undefined) return false
  if ((yield* AdminCaller).tenant !== undefined && sharesPassword(image, user)) return false
  if (yield* hasPassword(user, password)) return true
  yield* audited(tenantId, "user-compare", name, "the password differs")
  return false
})

const compareUser = handle(coreRoutes, "POST /users/:name/compare", function* (request) {
  const tenantId = yield* tenant
  const { password, ...fields } = yield* request.body()
  const { hasPassword: hasHash, hasScram, name, role, superuser } = yield* show(tenantId, request.params.name)
  const keepsPassword =
    password === undefined || (password === null ? !hasHash && !hasScram : yield* confirmsPassword(tenantId, name, password))
  const present = { scram: hasScram, superuser, role }
  return ok({ differences: [...(keepsPassword ? [] : ["password"]), ...differingFields(present, { ...present, ...fields })] })
})

const deleteUser = handle(coreRoutes, "DELETE /users/:name", function* (request) {
  const query = yield* request.query()
  const command = {
    _tag: "DeleteUser",
    ...(yield* stamp),
    tenant: yield* knownTenant(query.tenant),
    name: request.params.name
  } as const
  yield* checkConsent(query, lossByUserDeletion(command.tenant, command.name))
  yield* Effect.mapError((yield* Controller).submit(command), ofMetadata)
  yield* audited(command.tenant, "user-delete", command.name)
  return done
})

/** Each is a change of its own; those that wait together are written together. */
const importedAtOnceMax = 64

/** Takes users over with the hashes of their passwords. Who is there already stays: importing twice changes nothing. */
const importUsers = handle(coreRoutes, "POST /users/import", function* (request) {
  const tenantId = yield* tenant
  const setting = "admin.importBytesMax"
  const bytesMax = Math.floor((yield* ServerSettings).live.current[setting] / 2)
  const { mosquitto } = yield* request.body({ bytesMax, setting })
  const { skipped: unreadable, users } = yield* inSteps("admin.users", () => parsePasswordFileInSteps(mosquitto))
  const skipped = [...unreadable]
  const { submit } = yield* Controller
  let added = 0
  let known = 0
  const put = ({ name, passwordHash }: (typeof users)[number]) =>
    Effect.gen(function* () {
      const wished = { tenant: tenantId, name, superuser: false, passwordHash, replacing: null }
      const result = yield* Effect.result(submit({ _tag: "PutUser", ...(yield* stamp), ...wished }))
      if (Result.isSuccess(result)) added++
      else if (result.failure._tag === "UserChanged") known++
      else if (result.failure._tag === "InvalidField") skipped.push(`${name}: ${result.failure.message}`)
      // Whatever else it is holds for all who follow.
      else return yield* Effect.fail(ofMetadata(result.failure))
    })
  yield* Effect.forEach(users, put, { concurrency: importedAtOnceMax, discard: true })
  yield* audited(tenantId, "user-import", String(added))
  const report: UserImportReport = { added, known, skipped }
  return ok(report)
})

export const handlers = [listUsers, showUser, putUser, compareUser, deleteUser, importUsers]
