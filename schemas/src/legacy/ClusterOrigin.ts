/**
 * The record that release 0.7.1 wrote into a new cluster before there were compatibility levels. It is no longer written, and stands for level 4.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "../metadata/Definition.js"

/** It is kept in the tenant `default`, under the name `clusterOriginName`. */
export const clusterOrigin = definitionKind("cluster-origin", Schema.Struct({ release: Schema.String }), { countMax: 1 })

export const clusterOriginName = "created-by"

export const clusterOriginSince = "0.7.1"
