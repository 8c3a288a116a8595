/**
 * Users and their permissions. Users of RabbitMQ belong to all virtual hosts, ours to one tenant: a user is put into each that it has
 * permissions on, an administrator without any into the default one.
 *
 * Invariant: a user is made after the rules that limit it, and not at all where they cannot be stored.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { ruleError } from "@effectmq/metadata/core/deciders/decideAccess"
import { sameUser, sameUserRules } from "@effectmq/metadata/core/deciders/preconditions"
import { nameKey, userOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { RabbitDefinitions, RabbitUser } from "@effectmq/schemas/admin/RabbitDefinitions"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { ownHashing, rabbitHash, verifyRabbitHash } from "@effectmq/security/passwords/core/RabbitHash"
import { PasswordHash } from "@effectmq/security/PasswordHash"
import { patternSizeProblem } from "@effectmq/security/patterns/Pattern"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { ManagementTag } from "@effectmq/schemas/metadata/AmqpLabels"
import { aclNotInForce } from "@effectmq/schemas/admin/aclTarget"
import { Authorizer } from "@effectmq/security/Authorizer"
import { hasPassword } from "@effectmq/admin/access/UsersResource"
import { badRequest, readThenWrite } from "@effectmq/admin/http/AdminRequest"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { changeAccounts, ruleSteps } from "../changeAccounts.js"
import { roleOfTags } from "../management/userRoutes.js"
import { changeLimits } from "../HostsResource.js"
import { permissionRules } from "./permissionRules.js"
import { nameIn, type Report, type TenantOf } from "./Report.js"

export const tagNotKept =
  "is not kept by this import; to get its rights, import the file with POST /api/definitions of RabbitMQ's HTTP API"

type User = typeof RabbitUser.Type

const tagsOf = ({ tags }: User) => (typeof tags === "string" ? tags.split(",") : tags).map((tag) => tag.trim())
const givesRights = (tag: string): boolean =>
  tag === "impersonator" || Schema.is(ManagementTag)(tag) || roleOfTags([tag]) !== null
const isAdministrator = (user: User): boolean => tagsOf(user).includes("administrator")

/** RabbitMQ lets `guest` with its first password in from its own machine only. Here it would be an administrator for everybody. */
const withoutGuest = (given: RabbitDefinitions, report: Report): RabbitDefinitions => {
  const guest = given.users.find(({ name }) => name === "guest")
  const hash = guest && rabbitHash(guest.password_hash, guest.hashing_algorithm)
  if (hash === undefined ? guest?.password !== "guest" : verifyRabbitHash(Buffer.from("guest"), hash) !== true) return given
  report.list("users", "guest", "everybody knows its password; add a user of your own")
  return {
    ...given,
    users: given.users.filter((user) => user !== guest),
    permissions: given.permissions.filter(({ user }) => user !== "guest"),
    topic_permissions: given.topic_permissions.filter(({ user }) => user !== "guest")
  }
}

/** Replaces those of an earlier import. Answers whether all that deny are stored. */
export const putRules = (tenant: string, user: string, rules: ReadonlyArray<Omit<AclRule, "tenant">>, report: Report) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const refused = rules.filter((rule) => {
      const error = ruleError(metadata.image(), { tenant, ...rule })
      if (error !== undefined) report.fail("permissions", nameIn(rule.id, tenant), error.message)
      return error !== undefined
    })
    const valid = rules.filter((rule) => !refused.includes(rule))
    // An earlier denial stays if its replacement cannot be stored.
    const keptIds = refused.flatMap(({ effect, id }) => (effect === "deny" ? [id] : []))
    const store = Effect.suspend(() => {
      const image = metadata.image()
      return changeAccounts(ruleSteps(image, tenant, user, valid, keptIds), [sameUserRules(image, tenant, user)])
    })
    return (yield* report.tryPart("permissions", nameIn(user, tenant), readThenWrite(store))) && keptIds.length === 0
  })

/** Answers the users whose rules could not be stored, by `nameKey`. */
const importPermissions = (given: RabbitDefinitions, report: Report, tenantOf: TenantOf) =>
  Effect.gen(function* () {
    const administrators = new Set(given.users.filter(isAdministrator).map(({ name }) => name))
    const unused = new Set(given.topic_permissions)
    const unlimited = new Set<string>()
    for (const permission of given.permissions) {
      const { user, vhost } = permission
      const tenant = tenantOf(vhost)
      const topics = given.topic_permissions.filter((one) => one.user === user && one.vhost === vhost)
      for (const one of topics) unused.delete(one)
      // A refused pattern allows nothing, and the rules that deny are still stored.
      const checked = (pattern: string): string => {
        const problem = patternSizeProblem(pattern)
        if (problem === undefined) return pattern
        report.fail("permissions", nameIn(user, vhost), `a pattern is refused: ${problem}`)
        return ""
      }
      const { allowsAll, notes, rules } = permissionRules(
        {
          ...permission,
          configure: checked(permission.configure),
          write: checked(permission.write),
          read: checked(permission.read)
        },
        topics.map((topic) => ({ ...topic, write: checked(topic.write), read: checked(topic.read) })),
        []
      )
      if (!allowsAll && administrators.has(user))
        notes.push("wider here: an administrator is a superuser, and ACL rules do not apply to superusers")
      for (const note of notes) report.warn("permissions", nameIn(user, vhost), note)
      if ((yield* Authorizer).usesAcl !== true) report.warn("permissions", `in ${vhost}`, aclNotInForce)
      if (yield* putRules(tenant, user, rules, report)) report.count("permissions")
      else unlimited.add(nameKey(tenant, user))
    }
    for (const { user, vhost } of unused) {
      report.list("topic_permissions", nameIn(user, vhost), "the file has no permissions of the user on that virtual host")
    }
    return unlimited
  })

export const passwordHashOf = ({
  hashing_algorithm: algorithm,
  password,
  password_hash: hash
}: Pick<User, "hashing_algorithm" | "password" | "password_hash">) =>
  Effect.gen(function* () {
    if (algorithm === ownHashing && hash.startsWith("$")) return hash
    if (hash !== "") return rabbitHash(hash, algorithm) ?? (yield* badRequest(`its password hash (${algorithm}) cannot be read`))
    if (password === "") return undefined
    return yield* Effect.mapError((yield* PasswordHash).hash(Buffer.from(password)), ({ message }) => badRequest(message))
  })

/** Answers the hash. `shared` is that of the user's account in another tenant, if this import has stored one. */
const putUser = (tenant: string, user: User, shared: string | undefined) =>
  Effect.gen(function* () {
    const known = userOf((yield* Metadata).image(), tenant, user.name)
    const isUnchanged = user.password_hash === "" && user.password !== "" && (yield* hasPassword(known, user.password))
    const passwordHash = isUnchanged ? known?.passwordHash : (shared ?? (yield* passwordHashOf(user)))
    const { role, scram, scram512 } = known ?? {}
    const isSame = passwordHash !== undefined && passwordHash === known?.passwordHash
    yield* (yield* Controller).submit({
      _tag: "PutUser",
      ...(yield* stamp),
      preconditions: [sameUser(tenant, user.name, known)],
      tenant,
      name: user.name,
      superuser: isAdministrator(user),
      ...(passwordHash === undefined ? {} : { passwordHash }),
      ...(isSame && scram !== undefined ? { scram } : {}),
      ...(isSame && scram512 !== undefined ? { scram512 } : {}),
      ...(role === undefined ? {} : { role })
    })
    return passwordHash
  }).pipe(readThenWrite)

const importLimits = ({ limits, name }: User, report: Report) =>
  Effect.gen(function* () {
    for (const [limit, value] of Object.entries(limits)) {
      const key = limit === "max-connections" ? "connectionsMax" : limit === "max-channels" ? "channelsMax" : undefined
      if (key === undefined) report.list("users", name, `the limit ${limit} is not supported`)
      else if (!Number.isSafeInteger(value)) report.list("users", name, `the limit ${limit} must be a whole number`)
      else
        yield* report.tryPart(
          "users",
          name,
          changeLimits(defaultTenant, `user/${name}`, { [key]: Number(value) < 0 ? null : value })
        )
    }
  })

export const importUsers = (file: RabbitDefinitions, report: Report, tenantOf: TenantOf) =>
  Effect.gen(function* () {
    const given = withoutGuest(file, report)
    const unlimited = yield* importPermissions(given, report, tenantOf)
    for (const user of given.users) {
      const list = (why: string) => report.list("users", user.name, why)
      const warn = (why: string) => report.warn("users", user.name, why)
      for (const tag of tagsOf(user)) {
        if (tag !== "" && tag !== "administrator")
          warn(`the tag ${tag} ${givesRights(tag) ? tagNotKept : "gives no rights here"}`)
      }
      const tenants = new Set(given.permissions.filter((one) => one.user === user.name).map(({ vhost }) => tenantOf(vhost)))
      if (tenants.size === 0 && isAdministrator(user)) {
        tenants.add(tenantOf("/"))
        warn("wider here: an administrator without permissions is a superuser of the virtual host /")
      }
      if (tenants.size === 0) list("it has permissions on no virtual host")
      let isImported = false
      let hash: string | undefined
      const putIn = (tenant: string) =>
        Effect.map(putUser(tenant, user, hash), (stored) => {
          hash = stored
        })
      for (const tenant of tenants) {
        if (unlimited.has(nameKey(tenant, user.name))) list(`its rules in the tenant ${tenant} could not be stored`)
        else if (yield* report.tryPart("users", user.name, putIn(tenant))) isImported = true
      }
      if (!isImported) continue
      report.count("users")
      yield* importLimits(user, report)
    }
  })
