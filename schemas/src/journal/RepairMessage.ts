/**
 * The stream `repair/1`, on which a replica reads committed records from another replica to replace its own damaged ones.
 *
 * The damaged replica connects and sends a `RepairRequest` in JSON. The answer is a `JournalEntry` with index 0, whose operations carry the
 * batches, followed by a `RepairAnswer` in JSON. A replica that cannot serve a request sends only the `RepairAnswer`.
 */
import * as Schema from "effect/Schema"

export const repairChannel = "repair/1"

export const RepairRequest = Schema.Struct({
  groupId: Schema.Int,
  /** With `key` and `born`, this tells the shard from every other one that has had its name. */
  lineage: Schema.Int,
  key: Schema.String,
  born: Schema.Int,
  offset: Schema.Int,
  /** If true, the other replica does not compact the group's shards until the stream ends. */
  holdsCompaction: Schema.Boolean
})
export type RepairRequest = typeof RepairRequest.Type

export const RepairAnswer = Schema.Union([
  /** If `startOffset` is past the requested offset, the records before it have expired and no batches were sent. */
  Schema.Struct({ startOffset: Schema.Int, nextOffset: Schema.Int }),
  Schema.Struct({ problem: Schema.String })
])
export type RepairAnswer = typeof RepairAnswer.Type
