/**
 * The leader of a partition asks another node to finish forwarding the batches with acks=0 that it has for the partition.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

export const kafkaForwardChannel = "kafka-forwards/1"

/** It is answered when every batch that the node had received for these partitions is stored or given up. */
const FinishForwarding = Rpc.make("FinishForwarding", {
  payload: { partitions: Schema.Array(Schema.Struct({ topicId: Schema.Int, index: Schema.Int })) }
})

export class KafkaForwardRpcs extends RpcGroup.make(FinishForwarding) {}
