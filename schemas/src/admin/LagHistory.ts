/**
 * `GET /api/v1/connectors/<name>/history` and `GET /api/v1/mirrors/<name>/history`: the last half hour, summed over the nodes that answer.
 */
import * as Schema from "effect/Schema"

export const LagSample = Schema.Struct({
  atMs: Schema.Int,
  lag: Schema.Int,
  /** For a connector: the messages that it has sent since the nodes started. */
  sent: Schema.optional(Schema.Int),
  /** For a mirror: how far its slowest partition is behind. */
  lagSeconds: Schema.optional(Schema.Int),
  /** For a mirror: the partitions that it copies, and those of them that `lag` includes. */
  partitions: Schema.optional(Schema.Int),
  knownPartitions: Schema.optional(Schema.Int)
})
export type LagSample = typeof LagSample.Type

/** The oldest sample comes first. */
export const LagHistory = Schema.Struct({ samples: Schema.Array(LagSample) })
export type LagHistory = typeof LagHistory.Type
