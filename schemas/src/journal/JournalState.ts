/**
 * Version 1 of the JSON that a journal stores: the payloads of its operations other than appends, and the compacted shard
 * `__effectmq-journal/1`. That shard has a `Checkpoint` under the key `checkpoint`, and a `Catalogued` under the key of each shard.
 */
import * as Schema from "effect/Schema"
import { SentNumber } from "../json/CheckedJson.js"

const Limit = Schema.optional(SentNumber)
const Durability = Schema.Literals(["fsync", "interval", "os"])

/** The payload of `open`: the `ShardOptions` of storage, with the largest safe integer for Infinity. */
export const OpenOptions = Schema.Struct({
  /** A replica chooses the durability of its copy itself, so it accepts options without one. */
  durability: Schema.optional(Durability) as unknown as typeof Durability,
  cleanup: Schema.Literals(["delete", "compact", "compact,delete"]),
  syncsAlone: Schema.optional(Schema.Boolean),
  retentionMs: Limit,
  retentionBytes: Limit,
  segmentBytes: Limit,
  segmentMs: Limit,
  tombstoneRetentionMs: Limit,
  compactionLagMs: Limit,
  compactionLagMaxMs: Limit,
  dirtyRatioMin: Limit,
  tier: Schema.optional(Schema.Struct({ isOn: Schema.optional(Schema.Boolean), localMs: Limit, localBytes: Limit }))
})
export type OpenOptions = typeof OpenOptions.Type

/** The payload of `trim`. */
export const TrimOffset = SentNumber

/** The payload of `drop`: the first offset, and one past the last. */
export const DropRange = Schema.Tuple([SentNumber, SentNumber])

/** The end of a log. */
export const LogEnd = Schema.Struct({ epoch: Schema.Number, index: Schema.Number })
export type LogEnd = typeof LogEnd.Type

export const Checkpoint = Schema.Struct({
  lineage: Schema.Number,
  /** The shards durably have all entries up to here. */
  applied: LogEnd,
  /** Where the log goes on after them. */
  offset: Schema.Number,
  isWhole: Schema.Boolean,
  /** While it is not whole: where its log ended when it last was. */
  formerEnd: Schema.optional(LogEnd),
  /** When the shards were last up to date. */
  atMs: Schema.Number
})
export type Checkpoint = typeof Checkpoint.Type

export const Catalogued = Schema.Struct({ born: Schema.Number, options: OpenOptions })
export type Catalogued = typeof Catalogued.Type
