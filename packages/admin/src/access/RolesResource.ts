/**
 * `/roles`: roles, and whom they are granted to. The rules of a role are under `/acl`.
 */
import { sameRoleRules } from "@effectmq/metadata/core/deciders/preconditions"
import { checkValidity } from "@effectmq/metadata/core/deciders/decideAccess"
import { aclRulesOf, type Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { GrantSummary, RoleSummary } from "@effectmq/schemas/admin/Roles"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import { PrincipalName } from "@effectmq/schemas/Ids"
import {
  GranteeKind,
  granteeName,
  granteeOf,
  type Role,
  type RoleGrant,
  roleGrants,
  roles
} from "@effectmq/schemas/metadata/Role"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Validity } from "@effectmq/schemas/metadata/Validity"
import { validityText } from "@effectmq/schemas/metadata/WeeklyHours"
import { ValidityClock } from "@effectmq/security/acl/core/ValidityClock"
import * as HttpRouter from "effect/http/HttpRouter"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import {
  AdminError,
  audited,
  created,
  decoded,
  done,
  notFound,
  ofMetadata,
  ok,
  okList,
  okWithLists,
  tenant
} from "../http/AdminRequest.js"
import { handle, type RouteRequest } from "../http/handle.js"
import { granteesOfRole } from "./granteesOfRole.js"

const listedGrantsMax = 20
/** One change of the metadata is bounded. */
const revokedAtOnceMax = 200
const changeLengthMax = 512 * 1024

export const noSuchRole = (tenantId: string, name: string) => notFound(`there is no role ${name} in tenant ${tenantId}`)

const asAdminError = (error: MetadataError | AdminError): AdminError => (error instanceof AdminError ? error : ofMetadata(error))

const checked = (validity: Validity | undefined) => {
  const wrong = checkValidity(validity)
  return wrong === undefined ? Effect.void : Effect.fail(ofMetadata(wrong))
}

const summariesOf = (
  image: Image,
  tenantId: string,
  grantsMax: number,
  only?: string
): Effect.Effect<ReadonlyArray<RoleSummary>> =>
  Effect.gen(function* () {
    const clock = new ValidityClock(Date.now())
    const found: Array<Definitions.Defined<Role>> = []
    yield* visitInSteps("admin.roles", Definitions.each(image, roles, tenantId), (role) => {
      if ((only ?? role.name) === role.name) found.push(role)
    })
    const byRole = new Map(
      found.map(({ name }) => [name, { ruleIds: [] as Array<string>, grants: [] as Array<GrantSummary>, grantCount: 0 }])
    )
    yield* visitInSteps("admin.roles", aclRulesOf(image, tenantId), ({ id, who }) => byRole.get(who.role ?? "")?.ruleIds.push(id))
    yield* visitInSteps("admin.roles", Definitions.each(image, roleGrants, tenantId), ({ name, value }) => {
      for (const { role, validity } of value) {
        const parts = byRole.get(role)
        if (parts !== undefined && ++parts.grantCount <= grantsMax)
          parts.grants.push({ ...granteeOf(name), validity, isInForce: clock.holds(validity) })
      }
    })
    return found.map(({ name, value }) => ({
      name,
      ...value,
      isInForce: clock.holds(value.validity),
      ...(byRole.get(name) as Pick<RoleSummary, "ruleIds" | "grants" | "grantCount">)
    }))
  })

const show = (tenantId: string, name: string, grantsMax = listedGrantsMax) =>
  Effect.gen(function* () {
    const [summary] = yield* summariesOf((yield* Metadata).image(), tenantId, grantsMax, name)
    return summary ?? (yield* Effect.fail(noSuchRole(tenantId, name)))
  })

const listRoles = handle(coreRoutes, "GET /roles", function* () {
  return yield* okList(yield* summariesOf((yield* Metadata).image(), yield* tenant, listedGrantsMax))
})

const showRole = handle(coreRoutes, "GET /roles/:name", function* (request) {
  return yield* okWithLists(yield* show(yield* tenant, request.params.name, Number.POSITIVE_INFINITY))
})

/** For the record of a change. */
const grantText = (grant: Pick<RoleGrant, "validity"> | undefined) => grant && { granted: validityText(grant.validity) }

const storeGrants = (grantee: string, grants: ReadonlyArray<RoleGrant>, revision: number) =>
  grants.length === 0 ? Definitions.remove(roleGrants, grantee, revision) : Definitions.put(roleGrants, grantee, grants, revision)

/** Returns the steps that revoke the next portion of a role's grants. It removes the names without such a grant from `grantees`. */
const nextRevocations = (image: Image, tenantId: string, name: string, grantees: Set<string>): Array<Definitions.Step> => {
  let length = 0
  const steps: Array<Definitions.Step> = []
  for (const grantee of grantees) {
    if (steps.length === revokedAtOnceMax || length > changeLengthMax) break
    const { revision = 0, value = [] } = Definitions.get(image, roleGrants, tenantId, grantee) ?? {}
    const others = value.filter((grant) => grant.role !== name)
    if (others.length === value.length) {
      grantees.delete(grantee)
      continue
    }
    length += JSON.stringify(others).length
    steps.push(storeGrants(grantee, others, revision))
  }
  return steps
}

/**
 * A grant can commit just before the deletion of its role, and so outlive it. A new role must not inherit such grants, so they are revoked
 * first. No grant can be added while the role does not exist.
 */
const putRole = Effect.fnUntraced(function* (request: RouteRequest<"PUT /roles/:name">) {
  const tenantId = yield* tenant
  const name = yield* decoded(PrincipalName, request.params.name, false)
  const role = yield* request.body()
  yield* checked(role.validity)
  const grantees = yield* granteesOfRole(tenantId, name)
  const step = Definitions.update(tenantId, (image) => {
    const revision = Definitions.get(image, roles, tenantId, name)?.revision ?? 0
    const isNew = revision === 0
    const revocations = isNew ? nextRevocations(image, tenantId, name, grantees) : []
    const isStored = revocations.length === 0
    const ofRole = isStored ? Definitions.put(roles, name, role, revision) : Definitions.unchanged(roles, name, 0)
    return Effect.succeed({ steps: [...revocations, ofRole], result: { isNew, isStored } })
  })
  const { isNew } = yield* Effect.mapError(
    Effect.repeat(Effect.andThen(nextTurnOf("admin.roles"), step), { until: ({ isStored }) => isStored }),
    ofMetadata
  )
  yield* audited(tenantId, "role-put", name, `${role.adminRole ?? "no role"} in the admin API, ${validityText(role.validity)}`)
  return (isNew ? created : ok)(yield* show(tenantId, name))
})

/** The role goes first, so that all its holders lose it together. Grants that a failure leaves behind give no rights, and `putRole` revokes them. */
const deleteRole = Effect.fnUntraced(function* (request: RouteRequest<"DELETE /roles/:name">) {
  const tenantId = yield* tenant
  const { name } = request.params
  const grantees = yield* granteesOfRole(tenantId, name)
  const step = Definitions.update(tenantId, (image) => {
    const role = Definitions.get(image, roles, tenantId, name)
    if (role === undefined) return Effect.fail(noSuchRole(tenantId, name))
    const rule = aclRulesOf(image, tenantId).find(({ who }) => who.role === name)
    if (rule !== undefined) {
      const message = `the role ${name} still has rules, such as ${rule.id}: delete them first`
      return Effect.fail(new AdminError({ status: 409, error: "RoleInUse", message }))
    }
    const steps = [Definitions.remove(roles, name, role.revision)]
    return Effect.succeed({ steps, result: undefined, preconditions: [sameRoleRules(image, tenantId, name)] })
  })
  const revokeSome = Definitions.update(tenantId, (image) => {
    const hasSuccessor = Definitions.get(image, roles, tenantId, name) !== undefined
    const revocations = hasSuccessor ? [] : nextRevocations(image, tenantId, name, grantees)
    const isDone = revocations.length === 0
    return Effect.succeed({ steps: isDone ? [] : [...revocations, Definitions.unchanged(roles, name, 0)], result: isDone })
  })
  yield* Effect.mapError(step, asAdminError)
  yield* audited(tenantId, "role-delete", name)
  yield* Effect.mapError(
    Effect.repeat(Effect.andThen(nextTurnOf("admin.roles"), revokeSome), { until: (isDone) => isDone }),
    ofMetadata
  )
  return done
})

const GrantPath = Schema.Struct({ name: Schema.String, kind: GranteeKind, grantee: PrincipalName })

/** undefined revokes. */
const setGrant = (wished: { readonly validity?: Validity | undefined } | undefined) =>
  Effect.gen(function* () {
    const tenantId = yield* tenant
    const { grantee, kind, name } = yield* decoded(GrantPath, yield* HttpRouter.params, true)
    yield* checked(wished?.validity)
    const stored = granteeName(kind, grantee)
    const change = Definitions.update(tenantId, (image) => {
      const role = Definitions.get(image, roles, tenantId, name)
      if (role === undefined) return Effect.fail(noSuchRole(tenantId, name))
      const { revision = 0, value: before = [] } = Definitions.get(image, roleGrants, tenantId, stored) ?? {}
      const others = before.filter((grant) => grant.role !== name)
      if (wished === undefined && others.length === before.length)
        return Effect.fail(notFound(`the ${kind} ${grantee} has no grant of ${name}`))
      const grants = wished === undefined ? others : [...others, { role: name, ...wished }]
      return Effect.succeed({
        steps: [Definitions.unchanged(roles, name, role.revision), storeGrants(stored, grants, revision)],
        result: { before: grantText(before.find((grant) => grant.role === name)), after: grantText(wished) }
      })
    })
    const states = yield* Effect.mapError(change, asAdminError)
    const whom = `${kind} ${grantee}`
    yield* audited(
      tenantId,
      wished ? "role-grant" : "role-revoke",
      name,
      wished ? `to ${whom}, ${validityText(wished.validity)}` : `from ${whom}`,
      states
    )
    return done
  })

export const handlers = [
  listRoles,
  showRole,
  handle(coreRoutes, "PUT /roles/:name", (request) => Effect.scoped(putRole(request))),
  handle(coreRoutes, "DELETE /roles/:name", (request) => Effect.scoped(deleteRole(request))),
  handle(coreRoutes, "PUT /roles/:name/grants/:kind/:grantee", (request) => Effect.flatMap(request.body(), setGrant)),
  handle(coreRoutes, "DELETE /roles/:name/grants/:kind/:grantee", () => setGrant(undefined))
]
