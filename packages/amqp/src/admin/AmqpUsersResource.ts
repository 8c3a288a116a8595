/**
 * `/amqp-users`: users as RabbitMQ has them, one name and password for all virtual hosts, with permissions as regular expressions.
 * Such a user is one of the tenant `default` and of each tenant that it has permissions on, and its
 * permissions are the ACL rules that an import would make.
 *
 * Invariants
 * - A user is created together with the rules that limit it or after them, and is deleted together with them or before them.
 * - Only the password of the account in `default` is copied to other tenants. A tenant's administrator may have chosen any other.
 */
import { handle, type RouteRequest } from "@effectmq/admin/http/handle"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { sortInSteps } from "@effectmq/runtime/scheduler/sortInSteps"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { AccountStep } from "@effectmq/schemas/metadata/MetadataCommand"
import { sameAccounts, sameUser, sameUserRules } from "@effectmq/metadata/core/deciders/preconditions"
import { AdminCaller, mayAs } from "@effectmq/admin/AdminCaller"
import {
  AdminError,
  audited,
  badRequest,
  done,
  notFound,
  ok,
  okList,
  pathPart,
  readThenWrite,
  tenant
} from "@effectmq/admin/http/AdminRequest"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import { type Image, userOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { hasPassword, secretsOf } from "@effectmq/admin/access/UsersResource"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { amqpLabels, noLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import { Metadata } from "@effectmq/metadata/Metadata"
import { aclNotInForce } from "@effectmq/schemas/admin/aclTarget"
import type * as Details from "@effectmq/schemas/admin/AmqpDetails"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { User } from "@effectmq/schemas/metadata/User"
import { hostOfTenant } from "@effectmq/schemas/VirtualHostName"
import { Authorizer } from "@effectmq/security/Authorizer"
import { patternSizeProblem } from "@effectmq/security/patterns/Pattern"
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import { changeAccounts, ruleSteps } from "./changeAccounts.js"
import { changeLimits } from "./HostsResource.js"
import { noRights, type Rights, rightsReader } from "./rights/userRights.js"
import { userLimitsOf } from "../metadata/storedLimits.js"
import { AmqpServer } from "../AmqpServer.js"
import { putLabels } from "./AmqpLabelsResource.js"
import { passwordHashOf } from "./import/importUsers.js"
import { expressionOf, permissionRules } from "./import/permissionRules.js"

const image = Effect.map(Metadata, (metadata) => metadata.image())

const namesakes = (of: Image, name: string): ReadonlyArray<User> =>
  [...of.tenantsById.keys()].flatMap((tenantId) => userOf(of, tenantId, name) ?? [])

/** Groups the accounts of all tenants by name, in the order of the names. Most names have one account, which needs no array. */
function* namesakesByName(of: Image): Generator<undefined, ReadonlyArray<User | Array<User>>> {
  const users: Array<User> = []
  for (const user of of.usersByName.values()) if (users.push(user) % 256 === 0) yield
  const sorted = yield* sortInSteps(users, ({ name: left }, { name: right }) => (left < right ? -1 : left > right ? 1 : 0))
  const groups: Array<User | Array<User>> = []
  for (let start = 0, end = 1; start < sorted.length; start = end++) {
    while (sorted[end]?.name === sorted[start].name) end++
    if (groups.push(end - start === 1 ? sorted[start] : sorted.slice(start, end)) % 256 === 0) yield
  }
  return groups
}

/** An import gives the exported hash to all accounts of the name. So without an account in `default`, they must all have it already. */
const sharedHashOf = (users: ReadonlyArray<User>): string | undefined => {
  const atHome = users.find((user) => user.tenant === defaultTenant)
  if (atHome !== undefined) return atHome.passwordHash
  const [hash, ...others] = new Set(users.map(({ passwordHash }) => passwordHash))
  return others.length === 0 ? hash : undefined
}

const needsPassword = (name: string) =>
  badRequest(
    `the user ${name} has no account in the tenant ${defaultTenant}, and a password of another tenant is not copied: set its password`
  )

const summaryOf = (
  of: Image,
  users: ReadonlyArray<User>,
  rightsOf: (user: User) => Rights,
  withHash = false
): Details.AmqpUser => {
  const atHome = users.find((user) => user.tenant === defaultTenant)
  const { name } = users[0] as User
  const passwordHash = withHash ? sharedHashOf(users) : undefined
  // RabbitMQ's tags hold for all virtual hosts, so a role that is limited to a tenant is no tag.
  const role = atHome?.role ?? null
  const tenants = users.map((user) => ({ tenant: user.tenant, ...rightsOf(user) }))
  // Tags can outlive the account in `default`, and importing them would create that account.
  const { tags } = (atHome && Definitions.get(of, amqpLabels, defaultTenant, `user/${name}`)?.value) ?? noLabels
  return { name, role, tags, tenants, limits: userLimitsOf(of, name), ...(passwordHash === undefined ? {} : { passwordHash }) }
}

const listUsers = handle(amqpRoutes, "GET /amqp-users", function* (request) {
  const withHashes = (yield* request.query()).secrets !== undefined
  if (withHashes && !mayAs(yield* AdminCaller, "administrator")) {
    return yield* new AdminError({
      status: 403,
      error: "Forbidden",
      message: "this requires the role administrator in the admin API"
    })
  }
  const now = yield* image
  const names = yield* inSteps("amqp.users-api", () => namesakesByName(now))
  const rightsOf = yield* rightsReader
  if (withHashes) yield* audited(defaultTenant, "amqp-users-export", String(names.length))
  return yield* okList(names, (users) => summaryOf(now, Arr.ensure(users), rightsOf, withHashes))
})

const named = Effect.gen(function* () {
  const name = yield* pathPart("name")
  const users = namesakes(yield* image, name)
  return users.length > 0 ? { name, users } : yield* notFound(`there is no user ${name}`)
})

const showUser = handle(amqpRoutes, "GET /amqp-users/:name", function* () {
  return ok(summaryOf(yield* image, (yield* named).users, yield* rightsReader))
})

const rightsSteps = (now: Image, tenantId: string, user: string, { permission, topics }: Rights) =>
  Effect.gen(function* () {
    const vhost = hostOfTenant(tenantId, (yield* ServerSettings).live.current["amqp.tenant"])
    const patterns = { user, vhost, configure: "", write: "", read: "", ...permission }
    const ofUser = topics.map((topic) => ({ user, vhost, ...topic }))
    const { rules } = permissionRules(patterns, ofUser, [], permission === null ? "topics" : "all")
    return ruleSteps(now, tenantId, user, rules)
  })

const accountStep = ({
  updatedAtMs: _,
  ...user
}: Omit<User, "updatedAtMs"> & { readonly updatedAtMs?: number }): AccountStep => ({
  _tag: "PutUser",
  ...(Object.fromEntries(Object.entries(user).filter(([, value]) => value !== undefined)) as typeof user)
})

/** undefined where the account in `default` has that password already. */
const newSecretsOf = (users: ReadonlyArray<User>, given: typeof Details.PutAmqpUserBody.Type) =>
  Effect.gen(function* () {
    const { hashingAlgorithm = "", password, passwordHash: hash } = given
    const home = users.find((user) => user.tenant === defaultTenant)
    if (password && !hash) {
      if (yield* hasPassword(home, password)) return undefined
      // A first account in `default` shares the secrets of an account that has this very password, so the two count as one user.
      const [twin] = users
      if (home === undefined && twin !== undefined && (yield* hasPassword(twin, password)))
        return { passwordHash: twin.passwordHash, scram: twin.scram, scram512: twin.scram512 }
      const withScram = users.every((user) => user.passwordHash === undefined || user.scram !== undefined)
      return yield* secretsOf(password, withScram)
    }
    const passwordHash = yield* passwordHashOf({ password: "", password_hash: hash ?? "", hashing_algorithm: hashingAlgorithm })
    return passwordHash !== undefined && passwordHash === home?.passwordHash ? undefined : { passwordHash }
  })

/** The account in `default` is changed first, because an account that is added meanwhile copies its password. */
const storeAccounts = (name: string, given: typeof Details.PutAmqpUserBody.Type, keepsPasswords: boolean) =>
  Effect.gen(function* () {
    const { password, passwordHash: hash, role } = given
    const now = yield* image
    const users = namesakes(now, name)
    const home = users.find((user) => user.tenant === defaultTenant)
    const isGiven = password !== undefined || hash !== undefined
    if (!isGiven && home === undefined && users.length > 0) return yield* needsPassword(name)
    const made = yield* newSecretsOf(users, given)
    const kept = { passwordHash: home?.passwordHash, scram: home?.scram, scram512: home?.scram512 }
    const store = (tenantId: string, known: User | undefined) =>
      Effect.gen(function* () {
        const isHome = tenantId === defaultTenant
        const hasIt = made === undefined && known?.passwordHash !== undefined && known.passwordHash === kept.passwordHash
        const getsPassword = isGiven && !hasIt && (known === undefined || !keepsPasswords)
        const secrets = getsPassword ? { scram: undefined, scram512: undefined, ...(made ?? kept) } : {}
        const rights = {
          superuser: known?.superuser === true && role === "administrator",
          role: isHome ? (role ?? undefined) : known?.role
        }
        const rules = known === undefined ? yield* rightsSteps(now, tenantId, name, noRights) : []
        const preconditions = isHome
          ? [sameAccounts(now, name), sameUserRules(now, tenantId, name)]
          : [sameUser(tenantId, name, known)]
        yield* changeAccounts([...rules, accountStep({ ...known, tenant: tenantId, name, ...secrets, ...rights })], preconditions)
        yield* audited(tenantId, getsPassword ? "user-put-password" : "user-put", name)
      })
    yield* store(defaultTenant, home)
    for (const user of users) if (user !== home) yield* store(user.tenant, user)
  })

const putUser = Effect.fnUntraced(function* (request: RouteRequest<"PUT /amqp-users/:name">) {
  const { name } = request.params
  const given = yield* request.body()
  yield* readThenWrite(storeAccounts(name, given, (yield* request.query()).keepPasswords !== undefined))
  if (given.tags !== undefined) yield* putLabels(defaultTenant, `user/${name}`, { ...noLabels, tags: given.tags })
  return done
})

const remove = (now: Image, user: User) =>
  Effect.gen(function* () {
    const { name, tenant: tenantId } = user
    // A leader of the previous release does not delete the rules by itself.
    const steps = [{ _tag: "DeleteUser", tenant: tenantId, name } as const, ...ruleSteps(now, tenantId, name, [])]
    yield* changeAccounts(steps, [sameUser(tenantId, name, user), sameUserRules(now, tenantId, name)])
    yield* audited(tenantId, "user-delete", name)
  })

const deleteUser = Effect.gen(function* () {
  const { name } = yield* named
  // Another node may give the user permissions in a further tenant meanwhile, so the accounts are listed again until none is left.
  const removeAll = Effect.flatMap(image, (now) => Effect.forEach(namesakes(now, name), (user) => remove(now, user)))
  yield* Effect.repeat(readThenWrite(removeAll), { until: (removed) => removed.length === 0 })
  return done
})

const patchLimits = Effect.fnUntraced(function* (request: RouteRequest<"PATCH /amqp-users/:name/limits">) {
  const change = yield* request.body()
  const { name } = yield* named
  yield* changeLimits(defaultTenant, `user/${name}`, change)
  yield* audited(defaultTenant, "amqp-user-limits-put", name, JSON.stringify(change))
  return done
})

const publishEvents = (tenantId: string, user: string, given: typeof Details.PutAmqpPermissionBody.Type) =>
  Effect.gen(function* () {
    const events = (yield* AmqpServer).operatorAccess.context.events
    const vhost = hostOfTenant(tenantId, (yield* ServerSettings).live.current["amqp.tenant"])
    const common = { user, vhost, user_who_performed_action: (yield* AdminCaller).user }
    const { permission, topic, withoutTopic, withoutTopics } = given
    if (permission !== undefined)
      events?.publish(`permission.${permission ? "created" : "deleted"}`, { ...common, ...permission })
    if (topic !== undefined) events?.publish("topic.permission.created", { ...common, ...topic })
    if (withoutTopics || withoutTopic !== undefined)
      events?.publish("topic.permission.deleted", { ...common, exchange: withoutTopic })
  })

const storePermission = (tenantId: string, given: typeof Details.PutAmqpPermissionBody.Type) =>
  Effect.gen(function* () {
    if ((yield* Authorizer).usesAcl !== true) return yield* badRequest(aclNotInForce)
    // The image is taken before anything else is read, so that the preconditions cannot describe a newer state than the steps do.
    const now = yield* image
    const { name, users } = yield* named
    const [there, home] = [tenantId, defaultTenant].map((one) => users.find((user) => user.tenant === one))
    const known = there === undefined ? noRights : (yield* rightsReader)(there)
    const kept = known.topics.filter(({ exchange }) => exchange !== given.withoutTopic && exchange !== given.topic?.exchange)
    const topics = [...(given.withoutTopics ? [] : kept), ...(given.topic === undefined ? [] : [given.topic])]
    const permission = given.permission === undefined ? known.permission : given.permission
    if (permission === null && topics.length === 0 && home !== undefined && there !== home) {
      return there === undefined ? undefined : yield* remove(now, there)
    }
    const account = there ?? (home && { ...home, role: undefined })
    if (account === undefined) return yield* needsPassword(name)
    const steps = [...(yield* rightsSteps(now, tenantId, name, { permission, topics }))]
    // No rule would limit a superuser.
    if (there?.superuser !== false) steps.push(accountStep({ ...account, tenant: tenantId, superuser: false }))
    yield* changeAccounts(steps, [sameAccounts(now, name), sameUserRules(now, tenantId, name)])
    yield* audited(tenantId, "amqp-permission-put", name, JSON.stringify({ permission, topics }), {
      before: { permission: known.permission, topics: known.topics },
      after: { permission, topics }
    })
  })

const putPermission = Effect.fnUntraced(function* (request: RouteRequest<"PATCH /amqp-users/:name/permissions">) {
  const tenantId = yield* tenant
  const given = yield* request.body()
  const { name } = yield* named
  for (const pattern of [...Object.values(given.permission ?? {}), given.topic?.write ?? "", given.topic?.read ?? ""]) {
    const problem = patternSizeProblem(pattern)
    if (problem !== undefined) return yield* badRequest(`the pattern is refused: ${problem}`)
    if (expressionOf(pattern) === undefined) return yield* badRequest(`the pattern '${pattern}' cannot be read`)
  }
  yield* readThenWrite(storePermission(tenantId, given))
  return yield* Effect.as(publishEvents(tenantId, name, given), done)
})

/** The changes of one process take turns, so that only nodes compete with each other. */
const inTurn = inTurns(1)

export const handlers = [
  listUsers,
  showUser,
  handle(amqpRoutes, "PUT /amqp-users/:name", (request) => inTurn(putUser(request))),
  handle(amqpRoutes, "DELETE /amqp-users/:name", () => inTurn(deleteUser)),
  handle(amqpRoutes, "PATCH /amqp-users/:name/limits", (request) => inTurn(patchLimits(request))),
  handle(amqpRoutes, "PATCH /amqp-users/:name/permissions", (request) => inTurn(putPermission(request)))
]
