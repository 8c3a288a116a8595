/**
 * The histories that restored metadata continue. Kept in the tenant `default`, and named by a running number.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

/** The metadata include every change of this history of a shard group, up to `version`. */
export const restoredHistories = definitionKind(
  "restored-histories",
  Schema.Struct({ history: Schema.String, version: Schema.Int }),
  {
    countMax: 100_000
  }
)

/** One record, named `1`, counts the restores and recoveries since release 0.7.1. `version` is that of the metadata before the last one. */
export const rewinds = definitionKind("rewinds", Schema.Struct({ count: Schema.Int, version: Schema.Int }), { countMax: 1 })

/**
 * Named by the id of a shard group that has continued from a replica that may lack acknowledged writes, because the others were removed.
 * `version` is that of the metadata before the last such removal.
 */
export const groupReductions = definitionKind("group-reductions", Schema.Struct({ version: Schema.Int }), { countMax: 10_000 })
