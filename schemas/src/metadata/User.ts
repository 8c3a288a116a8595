/**
 * A user of a tenant, with what is needed to check a password and never the password.
 */
import * as Schema from "effect/Schema"

/** RFC 5802 section 3; base64 of raw bytes. */
export const ScramVerifier = Schema.Struct({
  salt: Schema.String,
  iterations: Schema.Int,
  storedKey: Schema.String,
  serverKey: Schema.String
})
export type ScramVerifier = typeof ScramVerifier.Type

/** What a user may do in the admin API: look at everything; also look after clients, messages and topics; or everything. */
export const AdminRole = Schema.Literals(["viewer", "operator", "administrator"])
export type AdminRole = typeof AdminRole.Type

export const userFields = {
  tenant: Schema.String,
  name: Schema.String,
  /** PHC string of Argon2id or scrypt, or a hash taken over from another broker; absent where the user has no password. */
  passwordHash: Schema.optional(Schema.String),
  /** For SCRAM-SHA-256; absent where the user cannot use it. */
  scram: Schema.optional(ScramVerifier),
  /** The same for SCRAM-SHA-512, with the same salt; users of before 0.4.0 get it when they next log in with their password. */
  scram512: Schema.optional(ScramVerifier),
  superuser: Schema.Boolean,
  /** Absent: none. In the tenant `default` it holds for the whole cluster, in any other tenant for that tenant alone. */
  role: Schema.optional(AdminRole)
}

export const User = Schema.Struct({ ...userFields, updatedAtMs: Schema.Int })
export type User = typeof User.Type

const deletedPrefix = "deleted:"
const nameLengthMax = 256

/** Stands for a deleted user in what outlives it. No user can have this name, because it contains a colon. */
export const deletedName = (user: string): string => `${deletedPrefix}${user}`.slice(0, nameLengthMax).toWellFormed()

export const isDeletedName = (name: string): boolean => name.startsWith(deletedPrefix)
