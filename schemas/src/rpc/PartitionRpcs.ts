/**
 * What nodes call on each other for the partitions of stored topics: a node appends to those that others have, and looks into them.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

const place = { tenant: Schema.String, topic: Schema.String, partition: Schema.Int }

/** The call is refused if another topic has the name by now. */
const topicId = Schema.optional(Schema.Int)

/** `elsewhere`: the node that is asked does not have the partition (yet, or any more). `trimmed`: the offset is not there. Else as a `StorageError` says. */
export class PartitionRefused extends Schema.TaggedError<PartitionRefused>()("PartitionRefused", {
  reason: Schema.String,
  message: Schema.String,
  /** Some batches of an `Append` may be stored. */
  isOutcomeUnknown: Schema.optional(Schema.Boolean)
}) {}

/** Answers when all batches are as durable as the topic asks for. */
export const Append = Rpc.make("Append", {
  payload: {
    ...place,
    topicId,
    batches: Schema.Array(Schema.Uint8Array),
    /** It rises with each call of a sender. The producer id of the batches identifies the sender. */
    attempt: Schema.optional(Schema.Int),
    /** An earlier call may have appended the batches, at or after this offset. */
    repeatedFrom: Schema.optional(Schema.Int),
    /** For each batch, the source id of each record, or "" if it has none. Repeats are left out. */
    sourceIds: Schema.optional(Schema.Array(Schema.Array(Schema.String)))
  },
  /** The base offset is -1 for a batch from which a repeat was left out. */
  success: Schema.Struct({ baseOffsets: Schema.Array(Schema.Int) }),
  error: PartitionRefused
})

export const Ends = Rpc.make("Ends", {
  payload: { ...place, topicId },
  success: Schema.Struct({
    startOffset: Schema.Int,
    committedOffset: Schema.Int,
    sizeBytes: Schema.Int,
    localStartOffset: Schema.optional(Schema.Int),
    tieredEndOffset: Schema.optional(Schema.Int)
  }),
  error: PartitionRefused
})

/** The offsets are in the order of the partitions in the request. A partition that is among `refusals` has the offsets 0. */
export const EndsOfMany = Rpc.make("EndsOfMany", {
  payload: {
    topics: Schema.Array(
      Schema.Struct({ tenant: Schema.String, topic: Schema.String, topicId: Schema.Int, partitions: Schema.Array(Schema.Number) })
    ),
    /** Asks for `details`. */
    withDetails: Schema.optional(Schema.Boolean)
  },
  success: Schema.Struct({
    startOffsets: Schema.Array(Schema.Number),
    committedOffsets: Schema.Array(Schema.Number),
    refusals: Schema.Array(Schema.Struct({ index: Schema.Int, message: Schema.String })),
    /** These are the other fields of `Ends`, in the same order as the offsets. */
    details: Schema.optional(
      Schema.Struct({
        sizesBytes: Schema.Array(Schema.Number),
        localStartOffsets: Schema.Array(Schema.Number),
        tieredEndOffsets: Schema.Array(Schema.Number)
      })
    )
  })
})

export const Read = Rpc.make("Read", {
  payload: {
    ...place,
    topicId,
    fromOffset: Schema.Int,
    bytesMax: Schema.Int,
    /** Batches without such a key may be left out. */
    keyPatterns: Schema.optional(Schema.Array(Schema.String))
  },
  success: Schema.Struct({ batches: Schema.Array(Schema.Uint8Array), nextOffset: Schema.Int }),
  error: PartitionRefused
})

export const OffsetForTimestamp = Rpc.make("OffsetForTimestamp", {
  payload: { ...place, topicId, timestampMs: Schema.Finite },
  success: Schema.Struct({ offset: Schema.Int }),
  error: PartitionRefused
})

/**
 * Reads as a `read_committed` consumer, and waits up to `waitMs` at the end of the partition. Outside of the partition, or with a `bytesMax`
 * of 0, there are no batches, and `nextOffset` is `from`.
 */
export const Fetch = Rpc.make("Fetch", {
  payload: { ...place, topicId, from: Schema.Int, bytesMax: Schema.Int, waitMs: Schema.Int },
  success: Schema.Struct({
    ...Read.successSchema.fields,
    startOffset: Schema.Int,
    endOffset: Schema.Int,
    sizeBytes: Schema.Int
  }),
  error: PartitionRefused
})

export const partitionChannel = "partitions/1"

export class PartitionRpcs extends RpcGroup.make(Append, Ends, EndsOfMany, Read, OffsetForTimestamp, Fetch).prefix(
  "partitions1."
) {}
