/**
 * Version 1 of the values in the compacted topic `__effectmq_cursors`: the position of a consumer group in a partition.
 * The key is `<topic id>/<partition>:<group>`, and the value is JSON.
 */
import * as Schema from "effect/Schema"

export const CursorState = Schema.Struct({
  topic: Schema.String,
  /** All records before it are settled, except those in `runs`. -1: the group has no position. */
  end: Schema.Number,
  runs: Schema.Array(Schema.Struct({ from: Schema.Number, to: Schema.Number, deliveryCount: Schema.Number })),
  /** The id of the client that has locked the partition. */
  lockedBy: Schema.optional(Schema.String),
  /** Changes when the group begins, and when its position moves back. Releases before 0.7.1 do not write it. */
  pass: Schema.optional(Schema.Number),
  /** The number of partitions that the topic had when the group got this position. Release 0.10.0 ignores it, and does not write it. */
  topicPartitions: Schema.optional(Schema.Number)
})
