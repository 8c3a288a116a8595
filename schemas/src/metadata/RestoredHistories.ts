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
