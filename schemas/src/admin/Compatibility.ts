/**
 * `/api/v1/cluster/compatibility`: the cluster's compatibility level, and what raising it would change.
 */
import * as Schema from "effect/Schema"

export const ChangedDefault = Schema.Struct({
  key: Schema.String,
  before: Schema.optionalKey(Schema.Unknown),
  after: Schema.optionalKey(Schema.Unknown),
  /** The key is configured on the node that answers, or for the whole cluster, so its default is not used there. */
  isConfigured: Schema.Boolean,
  /** A node uses the new default from its next start. */
  needsRestart: Schema.Boolean
})
export type ChangedDefault = typeof ChangedDefault.Type

export const PendingChange = Schema.Struct({
  /** A stable name for scripts. */
  name: Schema.String,
  /** The first level with this change. */
  level: Schema.Int,
  description: Schema.String,
  /** Empty if no setting controls the behaviour. */
  defaults: Schema.Array(ChangedDefault)
})
export type PendingChange = typeof PendingChange.Type

export const CompatibilityStatus = Schema.Struct({
  level: Schema.Int,
  /** The highest level that the node which answers knows. */
  newestLevel: Schema.Int,
  /** The changes of all levels above `level`, in the order of their levels. */
  pending: Schema.Array(PendingChange)
})
export type CompatibilityStatus = typeof CompatibilityStatus.Type

/** Body of `PUT /cluster/compatibility`. */
export const RaiseLevelBody = Schema.Struct({ level: Schema.Int })
