/**
 * `/api/v1/api-keys`: `GET` lists, `POST` creates, `GET` and `DELETE /<name>`.
 */
import * as Schema from "effect/Schema"
import { ObjectName } from "../Ids.js"
import { AdminRole } from "../metadata/User.js"

/** The latest time that a `Date` can hold. */
const timeMsMax = 8.64e15

export const CreateApiKeyBody = Schema.Struct({
  name: ObjectName,
  role: AdminRole,
  /** Default: in 90 days. */
  expiresAtMs: Schema.optional(Schema.Int.check(Schema.isLessThanOrEqualTo(timeMsMax)))
})

export const ApiKeySummary = Schema.Struct({
  name: Schema.String,
  tenant: Schema.String,
  role: AdminRole,
  createdAtMs: Schema.Number,
  expiresAtMs: Schema.Number,
  isExpired: Schema.Boolean
})
export type ApiKeySummary = typeof ApiKeySummary.Type

export const ApiKeyList = Schema.Array(ApiKeySummary)

/** This is the only answer that has the token. */
export const CreatedApiKey = Schema.Struct({ ...ApiKeySummary.fields, token: Schema.String })
