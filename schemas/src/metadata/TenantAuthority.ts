/**
 * A certificate authority whose client certificates belong to one tenant. The tenant `default` holds these definitions, each named by the
 * SHA-256 of the authority's public key, so an authority has one tenant at most.
 *
 * A definition outlives its tenant and its withdrawal. The listeners may still trust the authority, and it must not pass for the operator's own.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

export const TenantAuthority = Schema.Struct({
  tenant: Schema.String,
  /** Tells the tenant from a later one of the same name. It is absent once the authority has been withdrawn. */
  tenantCreatedAtMs: Schema.optional(Schema.Number),
  name: Schema.String,
  /** In PEM. */
  certificate: Schema.String
})
export type TenantAuthority = typeof TenantAuthority.Type

export const tenantAuthorities = definitionKind("tenant-authority", TenantAuthority, {
  countMax: 20_000,
  valueLengthMax: 16 * 1024
})
