/**
 * What a token or a directory said of a user that the broker does not store. It is kept with what outlives the connection: sessions, wills,
 * delayed messages and bindings.
 */
import * as Schema from "effect/Schema"

export const ExternalIdentity = Schema.Struct({
  /** The name of the identity provider in the chain, such as `token` or `ldap`. */
  provider: Schema.String,
  groups: Schema.Array(Schema.String),
  /** Roles that the provider names itself, beside those granted to the user and its groups. */
  roles: Schema.Array(Schema.String)
})
export type ExternalIdentity = typeof ExternalIdentity.Type
