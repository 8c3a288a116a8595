/**
 * The stream `copies/1`, on which a shard group copies a partition from the group that has it. A message is JSON, or a record batch.
 *
 * The new group asks, and gets the batches from its offset up to what was committed then, without gaps, and a `CopyEnd`. Then it may ask again.
 */
import * as Schema from "effect/Schema"

export const copiesChannel = "copies/1"

export const CopyRequest = Schema.Struct({
  tenant: Schema.String,
  name: Schema.String,
  topicId: Schema.Int,
  partition: Schema.Int,
  /** Of the group that is asked. A log that is not synced may have another end in a later one. */
  epoch: Schema.Int,
  /** Absent: the records are in a shared store, and stay there. */
  fromOffset: Schema.optional(Schema.Int),
  /** The last round, under this seal. */
  sealedAt: Schema.optional(Schema.Int)
})
export type CopyRequest = typeof CopyRequest.Type

export const CopyEnd = Schema.Union([
  Schema.Struct({
    startOffset: Schema.Int,
    endOffset: Schema.Int,
    /** In the last round: what each controller keeps of the partition. */
    states: Schema.Array(Schema.Struct({ name: Schema.String, bytes: Schema.Uint8ArrayFromBase64 }))
  }),
  Schema.Struct({ problem: Schema.String })
])
export type CopyEnd = typeof CopyEnd.Type

/** The carried state `readers`, in JSON: the positions of rules and connectors in a partition that moves, by the reader's name. */
export const CarriedReaders = Schema.Array(Schema.Tuple([Schema.String, Schema.Number]))
