/**
 * The release that created a cluster, which decides some defaults. A cluster from before 0.7.1 has no such record.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

/** It is kept in the tenant `default`, under the name `clusterOriginName`. */
export const clusterOrigin = definitionKind("cluster-origin", Schema.Struct({ release: Schema.String }), { countMax: 1 })

export const clusterOriginName = "created-by"

export const clusterOriginSince = "0.7.1"
