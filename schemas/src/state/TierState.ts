/**
 * Version 1 of the values in the compacted shard `__tier`. The values are JSON.
 *
 * | key | value |
 * | --- | --- |
 * | `<shard>@<object>` | `TierObject`, until the object is removed |
 * | `<shard>@` | the start offset that a trim gave the shard, if it is in the middle of an object |
 */
import * as Schema from "effect/Schema"
import { SentNumber } from "../json/CheckedJson.js"

/** `coming`: perhaps stored. `there`: readers find it. `going`: to be removed. */
const TierState = Schema.Literals(["coming", "there", "going"])
export type TierState = typeof TierState.Type

const Count = Schema.Number

/** The state, the object's name, the start and end of its batches, the size of its index, its first and end offset, and its newest timestamp. */
export const TierObject = Schema.Tuple([TierState, Schema.String, Count, Count, Count, Count, Count, SentNumber])

export const TierStart = Schema.Number
