/**
 * The record of a cluster's compatibility level. `config/Compatibility` says what each level changes.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

/** It is kept in the tenant `default`, under the name `compatibilityLevelName`. */
export const compatibilityLevel = definitionKind("compatibility-level", Schema.Struct({ level: Schema.Int }), { countMax: 1 })

export const compatibilityLevelName = "cluster"
