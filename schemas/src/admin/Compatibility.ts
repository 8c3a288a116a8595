/**
 * `/api/v1/cluster/compatibility`: the cluster's compatibility level, and what raising it would change.
 */
import * as Schema from "effect/Schema"
import { PausedJob } from "../metadata/CompatibilityLevel.js"

export const PendingChange = Schema.Struct({
  /** A stable name for scripts. */
  name: Schema.String,
  /** The first level with this change. */
  level: Schema.Int,
  description: Schema.String,
  /** Always empty. The command of the previous release requires the field during a rolling upgrade. */
  defaults: Schema.Array(Schema.Unknown)
})
export type PendingChange = typeof PendingChange.Type

/** Something that needs a look after the migration of older data. */
export const MigrationNote = Schema.Struct({
  tenant: Schema.String,
  text: Schema.String,
  /** The connector or rule that the migration has paused, if the note is about one. */
  paused: Schema.optional(PausedJob)
})
export type MigrationNote = typeof MigrationNote.Type

export const CompatibilityStatus = Schema.Struct({
  level: Schema.Int,
  /** The highest level that the node which answers knows. */
  newestLevel: Schema.Int,
  /** What raising the level would change. */
  pending: Schema.Array(PendingChange),
  /** A node of the previous release leaves this out. */
  migrationNotes: Schema.optional(Schema.Array(MigrationNote))
})
export type CompatibilityStatus = typeof CompatibilityStatus.Type

/** Body of `PUT /cluster/compatibility`. */
export const RaiseLevelBody = Schema.Struct({ level: Schema.Int })
