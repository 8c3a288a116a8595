/**
 * `GET /api/v1/changes` (`limit`): the latest changes, with their authors and their old and new values.
 */
import * as Schema from "effect/Schema"

/** The values are JSON texts, and secrets are masked. `before` is absent if the field is new, and `after` if it is gone. */
export const ChangedValue = Schema.Struct({
  field: Schema.String,
  before: Schema.optional(Schema.String),
  after: Schema.optional(Schema.String)
})
export type ChangedValue = typeof ChangedValue.Type

export const ChangeSummary = Schema.Struct({
  /** Of the last time. */
  atMs: Schema.Number,
  /** "" for what belongs to no tenant. */
  tenant: Schema.String,
  by: Schema.String,
  /** For instance `user-put`. */
  change: Schema.String,
  target: Schema.String,
  /** What it is now, in words. */
  detail: Schema.optional(Schema.String),
  /** The fields that differ. */
  values: Schema.optional(Schema.Array(ChangedValue)),
  /** How many times in a row. */
  count: Schema.Int
})
export type ChangeSummary = typeof ChangeSummary.Type

/** Newest first. */
export const ChangeList = Schema.Array(ChangeSummary)
