/**
 * A role is a name for the rules whose `who.role` it is. A grant gives it to a user or to a group of an identity provider.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"
import { AdminRole } from "./User.js"
import { Validity } from "./Validity.js"

export const Role = Schema.Struct({
  /** What its holders may do in the admin API. Outside the tenant `default`, that is limited to their tenant. */
  adminRole: Schema.optional(AdminRole),
  validity: Schema.optional(Validity)
})
export type Role = typeof Role.Type

export const roles = definitionKind("role", Role, { countMax: 10_000 })

export const GranteeKind = Schema.Literals(["user", "group"])
export type GranteeKind = typeof GranteeKind.Type

export const RoleGrant = Schema.Struct({ role: Schema.String, validity: Schema.optional(Validity) })
export type RoleGrant = typeof RoleGrant.Type

/** All grants of one user or group, named by `granteeName`: a login finds them in one lookup. */
export const roleGrants = definitionKind("role-grants", Schema.Array(RoleGrant), { countMax: 100_000 })

export const granteeName = (kind: GranteeKind, name: string): string => `${kind}/${name}`

export const granteeOf = (stored: string): { readonly kind: GranteeKind; readonly name: string } => {
  const slash = stored.indexOf("/")
  return { kind: stored.slice(0, slash) as GranteeKind, name: stored.slice(slash + 1) }
}
