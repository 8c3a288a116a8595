/**
 * `/api/v1/roles`: `GET` lists, `GET`, `PUT` and `DELETE /<name>`; `PUT` and `DELETE /<name>/grants/<user|group>/<name>`.
 */
import * as Schema from "effect/Schema"
import { GranteeKind, Role } from "../metadata/Role.js"
import { Validity } from "../metadata/Validity.js"

export const GrantSummary = Schema.Struct({
  kind: GranteeKind,
  name: Schema.String,
  validity: Schema.optional(Validity),
  isInForce: Schema.Boolean
})
export type GrantSummary = typeof GrantSummary.Type

export const RoleSummary = Schema.Struct({
  name: Schema.String,
  ...Role.fields,
  isInForce: Schema.Boolean,
  /** The rules for this role, in their order. */
  ruleIds: Schema.Array(Schema.String),
  grantCount: Schema.Int,
  /** In a list of roles, only the first of them. */
  grants: Schema.Array(GrantSummary)
})
export type RoleSummary = typeof RoleSummary.Type

export const RoleList = Schema.Array(RoleSummary)

/** Replaces what the role had; its rules and grants stay. */
export const PutRoleBody = Role

export const PutGrantBody = Schema.Struct({ validity: Schema.optional(Validity) })
