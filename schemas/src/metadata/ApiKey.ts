/**
 * A secret with which a program calls the admin API. The definition's name is the key's name, and its tenant limits the role.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"
import { AdminRole } from "./User.js"

export const ApiKey = Schema.Struct({
  role: AdminRole,
  /** SHA-256 of the token, which is not stored. */
  digest: Schema.String,
  createdAtMs: Schema.Int,
  expiresAtMs: Schema.Int
})
export type ApiKey = typeof ApiKey.Type

export const apiKeys = definitionKind("api-key", ApiKey, { countMax: 1000 })

const userPrefix = "key:"

/** The name by which ACL rules, bans and the audit trail know a key. No stored user can have it, because it contains a colon. */
export const userOfApiKey = (name: string): string => `${userPrefix}${name}`

export const apiKeyOfUser = (user: string): string | undefined =>
  user.startsWith(userPrefix) ? user.slice(userPrefix.length) : undefined
