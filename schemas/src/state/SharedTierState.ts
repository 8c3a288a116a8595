/**
 * Version 1 of the values in a shard group's compacted shard `__effectmq-tier`. The values are JSON.
 *
 * | key | value |
 * | --- | --- |
 * | `shared` | `true`, once the replicas of the group share their tier |
 * | `mark` | `StoreMark`, from before the group's first upload |
 * | `keepers` | `TierKeepers`, while the group runs on a copy of its data directories |
 * | `<shard>@<object>` | `SharedObject`, until the object is deleted |
 * | `<shard>@` | `SharedStart` |
 */
import * as Schema from "effect/Schema"

/** Which of the shards that have had the name is meant: the lineage of the journal, and the entry that created the shard. */
const incarnation = { lineage: Schema.Number, born: Schema.Number }

const Count = Schema.Number

export const SharedObject = Schema.Struct({
  /** `coming`: perhaps stored. `there`: readers find it. `going`: to be deleted. `abandoned`: to be deleted, and its upload may still arrive. */
  state: Schema.Literals(["coming", "there", "going", "abandoned"]),
  ...incarnation,
  /** The object's name, the start and end of its batches, the size of its index, its first and end offset, and its newest timestamp. */
  run: Schema.Tuple([Schema.String, Count, Count, Count, Count, Count, Count]),
  /** The oldest generation of the keys that encrypt it; 0 if it is not encrypted. */
  generation: Count,
  /** When it got its state. */
  atMs: Count
})
export type SharedObject = typeof SharedObject.Type

/** The records before this offset are deleted. */
export const SharedStart = Schema.Struct({ ...incarnation, offset: Count })
export type SharedStart = typeof SharedStart.Type

/** The key of an object by which a primary recognises the store that has the group's objects. Its content does not matter. */
export const StoreMark = Schema.String

/** The writer ids of the primary processes that have seen the file `keep-tier-objects` on behalf of this group. */
export const TierKeepers = Schema.Array(Schema.String)
