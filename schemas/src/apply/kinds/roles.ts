/**
 * Access roles and their grants. They are two kinds, because ACL rules need the roles, and grants are ordered around the ACL's changes.
 */
import * as Effect from "effect/Effect"
import { aclRuleText } from "../../admin/aclRuleContent.js"
import { differingFields } from "../../admin/Comparison.js"
import type { RoleSummary } from "../../admin/Roles.js"
import type { Role } from "../../metadata/Role.js"
import type { AclEntry } from "../ClusterFile.js"
import { ifDifferent, type Kind, named, type PlanScope, planObjects, type Step, type TenantScope } from "../Kind.js"

/** The list has only the first grants of each role. */
const rolesWithGrants = ({ admin, query }: TenantScope) =>
  Effect.flatMap(admin("GET /roles", { query }), (all) =>
    Effect.forEach(all, (role) =>
      role.grants.length < role.grantCount
        ? admin("GET /roles/:name", { params: { name: role.name }, query })
        : Effect.succeed(role)
    )
  )

const bodyOf = ({ adminRole, validity }: Role): Role => ({ adminRole, validity })

export const roles: Kind = {
  section: "roles",
  export: (scope) =>
    Effect.map(rolesWithGrants(scope), (all) => ({
      roles: Object.fromEntries(
        all.map((role) => [role.name, { ...bodyOf(role), grants: role.grants.map(({ isInForce: _, ...grant }) => grant) }])
      )
    })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const put = (name: string, role: Role) => () => admin("PUT /roles/:name", { params: { name }, query, body: bodyOf(role) })
    const stored = Effect.map(admin("GET /roles", { query }), named)
    return planObjects(scope, {
      kind: "role",
      wanted: Object.entries(entry.roles ?? {}),
      stored,
      create: (name, wanted) => ({ turn: "first", run: put(name, wanted) }),
      change: (name, wanted, present) => ifDifferent(bodyOf(present), bodyOf(wanted), put(name, wanted)),
      remove: (name) => () => admin("DELETE /roles/:name", { params: { name }, query })
    })
  }
}

type Grant = { readonly kind: string; readonly name: string } & Pick<Role, "validity">

const grantsOf = (role: string, grants: ReadonlyArray<Grant> = []) =>
  grants.map(({ kind, name, validity }) => {
    const params = { name: role, kind, grantee: name }
    return [`${JSON.stringify(role)} to ${kind} ${name}`, { params, body: { validity } }] as const
  })

/**
 * A grant that gives access must not meet the role's other set of rights, so a holder is revoked before the role gains a right, and a new
 * one is granted after it has lost one. A grant that brings denials comes before the other changes, and goes after them.
 */
const grantTurns = Effect.fnUntraced(function* (
  { admin, entry, isNew, prune, query }: PlanScope,
  stored: ReadonlyArray<RoleSummary>
) {
  const before = isNew ? [] : (yield* admin("GET /acl", { query })).rules
  const after = entry.acl ?? []
  const editedIds = new Set(after.map(({ id }) => id))
  const rolesWithOwnRights = (rules: ReadonlyArray<AclEntry>, others: ReadonlyArray<AclEntry>) => {
    const texts = new Set(others.map(aclRuleText))
    return new Set(rules.filter((rule) => rule.effect === "allow" && !texts.has(aclRuleText(rule))).map(({ who }) => who.role))
  }
  const losing = rolesWithOwnRights(
    before.filter(({ id }) => prune || editedIds.has(id)),
    after
  )
  const gaining = rolesWithOwnRights(after, before)
  const edited = new Set<string>()
  for (const role of stored) {
    const wanted = entry.roles?.[role.name]
    if (wanted !== undefined && differingFields(bodyOf(role), bodyOf(wanted)).length > 0) edited.add(role.name)
  }
  const denying = new Set([...before, ...after].filter(({ effect }) => effect === "deny").map(({ who }) => who.role))
  return {
    ofGrant: (role: string): Step["turn"] =>
      losing.has(role) ? "last" : denying.has(role) && !edited.has(role) ? "first" : undefined,
    ofRevocation: (role: string): Step["turn"] =>
      gaining.has(role) || edited.has(role) ? "first" : denying.has(role) ? "last" : undefined
  }
})

export const grants: Kind = {
  section: "roles",
  // The roles include their grants.
  export: () => Effect.succeed({}),
  plan: Effect.fnUntraced(function* (scope) {
    const { admin, entry, isNew, query } = scope
    const route = "PUT /roles/:name/grants/:kind/:grantee"
    const stored = isNew ? [] : yield* rolesWithGrants(scope)
    const { ofGrant, ofRevocation } = yield* grantTurns(scope, stored)
    return yield* planObjects(scope, {
      kind: "grant",
      wanted: Object.entries(entry.roles ?? {}).flatMap(([name, role]) => grantsOf(name, role.grants)),
      stored: Effect.succeed(stored.flatMap((role) => grantsOf(role.name, role.grants))),
      create: (_, wanted) => ({ turn: ofGrant(wanted.params.name), run: () => admin(route, { ...wanted, query }) }),
      change: (_, wanted, present) => ifDifferent(present.body, wanted.body, () => admin(route, { ...wanted, query })),
      turnOfRemoval: ({ params }) => ofRevocation(params.name),
      remove:
        (_, { params }) =>
        () =>
          admin("DELETE /roles/:name/grants/:kind/:grantee", { params, query })
    })
  })
}
