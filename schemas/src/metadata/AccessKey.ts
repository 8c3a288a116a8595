/**
 * A generated secret with which clients sign requests as a user. The definition's name is the key's id.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

export const AccessKey = Schema.Struct({
  user: Schema.String,
  secret: Schema.String,
  createdAtMs: Schema.Int,
  /** Identifies the password that the user had then. */
  proof: Schema.Struct({ by: Schema.Literals(["password", "scram"]), salt: Schema.optional(Schema.String) })
})
export type AccessKey = typeof AccessKey.Type

export const accessKeys = definitionKind("access-key", AccessKey, { countMax: 100_000 })
