/**
 * The limits that this node applies while it leads. A composition that provides none gets the defaults.
 */
import { type Live, liveOf } from "@effectmq/schemas/config/Live"
import * as Context from "effect/Context"
import type { ConfiguredLimits } from "./core/ConfiguredLimits.js"
import { limits } from "./core/limits.js"

export const MetadataLimits = Context.Reference("@effectmq/metadata/MetadataLimits", {
  defaultValue: (): Live<ConfiguredLimits> => liveOf<ConfiguredLimits>(limits)
})
