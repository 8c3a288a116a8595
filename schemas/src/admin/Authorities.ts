/**
 * `/api/v1/authorities`: the certificate authorities of a tenant. `GET` lists, `PUT` and `DELETE /<name>`.
 */
import * as Schema from "effect/Schema"

export const PutAuthorityBody = Schema.Struct({
  /** One certificate in PEM. */
  certificate: Schema.String
})

export const AuthoritySummary = Schema.Struct({
  name: Schema.String,
  subject: Schema.String,
  expiresAtMs: Schema.Number,
  ...PutAuthorityBody.fields
})
export type AuthoritySummary = typeof AuthoritySummary.Type

export const AuthorityList = Schema.Array(AuthoritySummary)
