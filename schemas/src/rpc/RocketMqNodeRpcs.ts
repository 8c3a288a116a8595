/**
 * Calls about the RocketMQ clients that are connected to another node, for `mqadmin` and for replies. Nodes of 0.6.0 do not serve them.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

const Int = Schema.Int
const Text = Schema.String

const call = <Tag extends string, Fields extends Schema.Struct.Fields, Success extends Schema.Top>(
  tag: Tag,
  fields: Fields,
  success: Success
) => Rpc.make(tag, { payload: Schema.Struct({ tenant: Text, ...fields }), success })

/** What a remoting consumer's heartbeat says of one of its groups, in RocketMQ's words. */
export const Consumption = Schema.Struct({
  consumeType: Text,
  messageModel: Text,
  subscriptions: Schema.Array(Schema.Struct({ topic: Text, expressionType: Text, subString: Text }))
})
export type Consumption = typeof Consumption.Type

export const GroupClient = Schema.Struct({ clientId: Text, address: Text, consumption: Schema.optional(Consumption) })
export type GroupClient = typeof GroupClient.Type

/** The groups that the node coordinates and that have a position in the stored topic. */
export const GroupsOfTopic = call("GroupsOfTopic", { topic: Text }, Schema.Array(Text))

export const ConsumersOfGroup = call("ConsumersOfGroup", { group: Text }, Schema.Array(GroupClient))

/** With `user`, only that user's. */
export const ProducersOfGroup = call("ProducersOfGroup", { group: Text, user: Schema.optional(Text) }, Schema.Array(GroupClient))

/** Tells the group's push consumers to continue at these offsets of the topic, as clients name it. */
export const MoveConsumers = call(
  "MoveConsumers",
  { group: Text, topic: Text, offsets: Schema.Array(Schema.Struct({ partition: Int, offset: Int })) },
  Schema.Void
)

/** The stored topic of a request that waits for its reply on this node. */
export const FindRequest = call("FindRequest", { correlationId: Text }, Schema.NullOr(Text))

/** False: the request no longer waits, or its client cannot take the reply. */
export const DeliverReply = call(
  "DeliverReply",
  { correlationId: Text, fields: Schema.Record(Text, Text), body: Schema.Uint8Array },
  Schema.Boolean
)

export const rocketMqNodeChannel = "rocketmq-nodes/1"

export class RocketMqNodeRpcs extends RpcGroup.make(
  GroupsOfTopic,
  ConsumersOfGroup,
  ProducersOfGroup,
  MoveConsumers,
  FindRequest,
  DeliverReply
) {}

type AnyCall = RpcGroup.Rpcs<typeof RocketMqNodeRpcs>
export type NodeCall = AnyCall["_tag"]
export type CallOf<Tag extends NodeCall> = Rpc.Payload<Rpc.ExtractTag<AnyCall, Tag>>
export type AnswerOf<Tag extends NodeCall> = Rpc.Success<Rpc.ExtractTag<AnyCall, Tag>>
