/**
 * The compatibility level: the version of a cluster's stored formats, and of the messages between its nodes. It selects no default and no behaviour.
 *
 * A release runs at two levels. At the previous one it writes only what the previous release can read, so a cluster can roll in both directions.
 * Data below the previous level are migrated at their first start.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

export const previousLevel = 11
export const previousRelease = "0.10.0"

export const newestLevel = 12
export const newestRelease = "0.11.0"

/** It is kept in the tenant `default`, under the name `compatibilityLevelName`. */
export const compatibilityLevel = definitionKind("compatibility-level", Schema.Struct({ level: Schema.Int }), { countMax: 1 })

export const compatibilityLevelName = "cluster"

export const PausedJob = Schema.Struct({ kind: Schema.Literals(["connector", "rule"]), name: Schema.String })

/** What the migration wants the operator to look at. A tenant has one note for each paused connector or rule, and a few others. */
export const migrationNotes = definitionKind(
  "migration-note",
  Schema.Struct({ text: Schema.String, paused: Schema.optional(PausedJob) }),
  { countMax: 100_000 }
)
