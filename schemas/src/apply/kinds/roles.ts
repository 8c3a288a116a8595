/**
 * Access roles and their grants. They are two kinds, because ACL rules need the roles, and grants need the users.
 */
import * as Effect from "effect/Effect"
import type { Role } from "../../metadata/Role.js"
import { ifDifferent, type Kind, named, planObjects, type TenantScope } from "../Kind.js"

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
      create: (name, wanted) => ({ run: put(name, wanted) }),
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

export const grants: Kind = {
  section: "roles",
  // The roles include their grants.
  export: () => Effect.succeed({}),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const route = "PUT /roles/:name/grants/:kind/:grantee"
    const stored = Effect.map(rolesWithGrants(scope), (all) => all.flatMap((role) => grantsOf(role.name, role.grants)))
    return planObjects(scope, {
      kind: "grant",
      wanted: Object.entries(entry.roles ?? {}).flatMap(([name, role]) => grantsOf(name, role.grants)),
      stored,
      create: (_, wanted) => ({ run: () => admin(route, { ...wanted, query }) }),
      change: (_, wanted, present) => ifDifferent(present.body, wanted.body, () => admin(route, { ...wanted, query })),
      remove:
        (_, { params }) =>
        () =>
          admin("DELETE /roles/:name/grants/:kind/:grantee", { params, query })
    })
  }
}
