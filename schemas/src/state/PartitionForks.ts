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
  version: Schema.Number
})
export type Fork = typeof Fork.Type

/** A PostgreSQL or Parquet target whose position has not been compared with the log since the partition was opened. */
export const UncheckedTarget = Schema.Struct({
  /** The run of its connector. */
  run: Schema.String,
  /** Identifies a Parquet target, whose position all connectors to it share. */
  location: Schema.optional(Schema.String),
  /** The end of the log at the first opening since the last comparison. */
  from: Schema.Number
})
export type UncheckedTarget = typeof UncheckedTarget.Type

export const PartitionForks = Schema.Struct({
  /** The oldest comes first. A later fork can have a lower offset. */
  forks: Schema.Array(Fork),
  /** The number of restores and recoveries that `forks` accounts for. */
  rewinds: Schema.Number,
  /** Records up to this offset may have left the broker before they were synced. */
  exposedUntil: Schema.optional(Schema.Number),
  unchecked: Schema.optional(Schema.Array(UncheckedTarget))
})
export type PartitionForks = typeof PartitionForks.Type
