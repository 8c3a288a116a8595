/**
 * A follower that serves Kafka consumers asks the owner of its shard group how far they may read.
 *
 * Frozen as version 1, as `MetadataRpcs` is. Partitions are tuples, because these calls cross zones many times a second.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

export const watermarksPerCallMax = 512

/** The tenant, the topic's id, the partition, and its leader epoch. */
const WantedPartition = Schema.Tuple([Schema.String, Schema.Int, Schema.Int, Schema.Int])
export type WantedPartition = typeof WantedPartition.Type

/** The incarnation of the shard, its start offset, its high watermark, and its last stable offset. */
const Watermarks = Schema.Tuple([Schema.String, Schema.Int, Schema.Int, Schema.Int])
export type Watermarks = typeof Watermarks.Type

/** The answer is null for a group or a partition that the follower must not serve. */
export const GetWatermarks = Rpc.make("GetWatermarks", {
  payload: {
    groupId: Schema.Int,
    nodeId: Schema.Int,
    partitions: Schema.Array(WantedPartition).check(Schema.isMaxLength(watermarksPerCallMax))
  },
  success: Schema.NullOr(Schema.Struct({ appliedIndex: Schema.Int, partitions: Schema.Array(Schema.NullOr(Watermarks)) }))
})
export type WatermarksCall = typeof GetWatermarks.payloadSchema.Type
export type WatermarksAnswer = typeof GetWatermarks.successSchema.Type

export const watermarkChannel = "watermarks/1"

export class WatermarkRpcs extends RpcGroup.make(GetWatermarks) {}
