/**
 * While tracing is on, the coordinator of a Kafka group tells the leader of a partition about commits, which end the spans of its deliveries.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

export const kafkaTraceChannel = "kafka-traces/1"

const Committed = Rpc.make("Committed", {
  payload: {
    tenant: Schema.String,
    clientId: Schema.String,
    topic: Schema.String,
    partition: Schema.Int,
    groupId: Schema.String,
    offset: Schema.Number
  }
})

export class KafkaTraceRpcs extends RpcGroup.make(Committed) {}
