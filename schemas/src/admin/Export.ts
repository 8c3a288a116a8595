/**
 * Exports of a topic in the admin API.
 */
import * as Schema from "effect/Schema"

export const ExportFormat = Schema.Literals(["parquet", "arrow", "jsonl"])
export type ExportFormat = typeof ExportFormat.Type

/** With these as parameters, an export gives the same file again. */
export const ExportPlan = Schema.Struct({
  /** `partition:from-to` with commas between; `to` is not included. */
  range: Schema.String,
  /** The schema that gives the columns; version 0: there is none. */
  subject: Schema.optional(Schema.String),
  version: Schema.Int
})
export type ExportPlan = typeof ExportPlan.Type
