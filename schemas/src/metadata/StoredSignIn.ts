/**
 * A sign-in to the admin API, as all nodes know it. The tenant `default` holds these definitions, each named by the SHA-256 of its token.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"
import { ExternalIdentity } from "./ExternalIdentity.js"

export const StoredSignIn = Schema.Struct({
  tenant: Schema.String,
  /** Tells the tenant from a later one of the same name. */
  tenantCreatedAtMs: Schema.optional(Schema.Number),
  /** Absent for a sign-in with the admin token. */
  user: Schema.optional(Schema.String),
  external: Schema.optional(ExternalIdentity),
  /** Identifies the password or the admin token without revealing it, so that the sign-in ends when that changes. */
  proof: Schema.optional(Schema.String),
  endsAtMs: Schema.Number
})
export type StoredSignIn = typeof StoredSignIn.Type

export const storedSignIns = definitionKind("sign-in", StoredSignIn, { countMax: 100_000, lengthMax: 8 * 1024 * 1024 })
