/**
 * The settings that this node's file, environment or flags give. The migration stores no value over one that the operator has chosen.
 */
import * as Context from "effect/Context"

export const ConfiguredKeys = Context.Reference<ReadonlySet<string>>("@effectmq/metadata/migration/ConfiguredKeys", {
  defaultValue: () => new Set()
})
