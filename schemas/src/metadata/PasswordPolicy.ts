/**
 * How a tenant's passwords are hashed.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

/** The upper bound takes 64 MiB for each hash. */
export const HashCost = Schema.Int.check(Schema.isBetween({ minimum: 4, maximum: 16 }))

export const PasswordPolicy = Schema.Struct({
  /** scrypt with N = 2^hashCost, r = 8, p = 1. Absent: the broker's standard cost. */
  hashCost: Schema.optional(HashCost),
  /** True: hashes imported from other brokers are not replaced at login. */
  keepImportedHashes: Schema.optional(Schema.Boolean)
})
export type PasswordPolicy = typeof PasswordPolicy.Type

export const passwordPolicies = definitionKind("password-policy", PasswordPolicy, { countMax: 1 })

/** Of a tenant's one policy. */
export const passwordPolicyName = "tenant"
