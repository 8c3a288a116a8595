/**
 * Version 1 of the values in the compacted shard `__effectmq_forks`: where the history of a partition has diverged from an earlier one.
 * The key is `<topic id>/<partition>`, and the value is JSON. A partition that moves to another shard group takes its value along.
 * The manifest of a partition in an object store has the same value in its field `history`.
 */
import * as Schema from "effect/Schema"

/** From `offset` on, the partition's offsets may have been used for other records before. */
export const Fork = Schema.Struct({
  /** A random number, so that two restores of one backup get different ids. */
  id: Schema.Number,
  offset: Schema.Number,
  /** The version of the metadata when the fork was recorded. */
  version: Schema.Number,
  /**
   * Makes the fork private: it applies only to the targets of connectors that have other records from `offset` on. This is the id of the fork
   * whose branch it divides, or 0 for the first branch.
   */
  within: Schema.optional(Schema.Number)
})
export type Fork = typeof Fork.Type

/** An owner has opened the log when it ended at `offset`. The id is random, so two copies of a log never get the same opening. */
export const Opening = Schema.Struct({ id: Schema.Number, offset: Schema.Number })
export type Opening = typeof Opening.Type

export const PartitionForks = Schema.Struct({
  /** The oldest comes first. A later fork can have a lower offset. */
  forks: Schema.Array(Fork),
  /** The number of restores and recoveries that `forks` accounts for. */
  rewinds: Schema.Number,
  /** The version of the last reduction of the partition's shard group that `forks` accounts for. Default: 0. */
  reduction: Schema.optional(Schema.Number),
  /** Records up to this offset may have left the broker before they were synced. */
  exposedUntil: Schema.optional(Schema.Number),
  /** Every opening since the first of this list, in the order of their offsets. */
  openings: Schema.optional(Schema.Array(Opening))
})
export type PartitionForks = typeof PartitionForks.Type
