/**
 * The calls of `Consumers` in rocketmq: to the owner of a partition, of a consumer group's slot, or of a held record's slot.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import type { Topic } from "../metadata/Topic.js"
import { RecordOwner } from "../state/DelayedState.js"
import { Fetch } from "./PartitionRpcs.js"

const Int = Schema.Int
const Text = Schema.String

/** `elsewhere`: nothing was done, and the call may be repeated. `unavailable`: it may have been done. */
export class ConsumerRefused extends Schema.TaggedError<ConsumerRefused>()("ConsumerRefused", {
  reason: Schema.Literals(["elsewhere", "unavailable", "full", "inUse"]),
  message: Text,
  /** A write of the call may turn out to be stored. */
  isOutcomeUnknown: Schema.optional(Schema.Boolean),
  /** The record of a `Hold` exceeds the storage engine's limit, so a retry cannot succeed. */
  isTooLarge: Schema.optional(Schema.Boolean)
}) {}

export const refused = (reason: ConsumerRefused["reason"], message: string) => new ConsumerRefused({ reason, message })

export const unavailable = ({ isOutcomeUnknown, message }: Pick<ConsumerRefused, "message" | "isOutcomeUnknown">) =>
  new ConsumerRefused({ reason: "unavailable", message, isOutcomeUnknown })

export const placeOf = ({ name, tenant, topicId }: Topic, partition: number) => ({ tenant, topic: name, topicId, partition })

const call = <Tag extends string, Fields extends Schema.Struct.Fields, Success extends Schema.Top>(
  tag: Tag,
  fields: Fields,
  success: Success
) => Rpc.make(tag, { payload: Schema.Struct({ tenant: Text, ...fields }), success, error: ConsumerRefused })

const topic = { topic: Text, topicId: Int }
const place = { ...topic, partition: Int }
const group = { group: Text }

/** A batch of one record. */
const PackedRecord = Schema.Uint8Array

/** As `Fetch` of `PartitionRpcs`. This call and `OffsetAt` are not in `ConsumerRpcs`, because they reach another node as calls of `PartitionRpcs`. */
export const Read = call("Read", { ...place, from: Int, bytesMax: Int, waitMs: Int }, Fetch.successSchema)

export const OffsetAt = call("OffsetAt", { ...place, timeMs: Int }, Int)

export const Member = Schema.Struct({ clientId: Text, address: Text })
export type Member = typeof Member.Type

/** Replaces the members that are connected to a node. Answers the client ids of all members, sorted. */
export const Report = call("Report", { ...group, nodeId: Int, members: Schema.Array(Member) }, Schema.Array(Text))

/** Durable when it is answered, unless `isLazy`. */
export const Commit = call("Commit", { ...group, ...place, offset: Int, isLazy: Schema.Boolean }, Schema.Void)

/** -1: the group has none. */
export const Position = call("Position", { ...group, ...place }, Int)

/** Takes, renews or gives up the right to read partitions alone. Answers those that the client has. */
export const Lock = call(
  "Lock",
  { ...group, ...topic, partitions: Schema.Array(Int), clientId: Text, isWanted: Schema.Boolean },
  Schema.Array(Int)
)

export const Receipt = Schema.Struct({
  partition: Int,
  offset: Int,
  deliveryCount: Int,
  /** Of the reader that gave it out. */ life: Int
})
export type Receipt = typeof Receipt.Type

/** Leases records of any partition. Those of a `holder` that is not empty also return when that member leaves. */
export const Receive = call(
  "Receive",
  { ...group, ...topic, filter: Text, countMax: Int, leaseMs: Int, holder: Text, waitMs: Int },
  Schema.Array(Schema.Struct({ receipt: Receipt, record: PackedRecord }))
)

/** Answers, for each receipt, whether its lease still held. `leaseMs` is for `extend`. */
export const Settle = call(
  "Settle",
  { ...group, ...topic, receipts: Schema.Array(Receipt), outcome: Schema.Literals(["accept", "extend", "reject"]), leaseMs: Int },
  Schema.Array(Schema.Boolean)
)

export { RecordOwner }

/**
 * Keeps a record out of its partition. With a `producer` it waits for `Resolve`, and is dropped at `dueMs`; else it is appended then.
 * Only its `user` may resolve it. With an `owner`, it is appended only if that user may still write the topic.
 */
export const Hold = call(
  "Hold",
  {
    ...place,
    id: Text,
    record: PackedRecord,
    dueMs: Int,
    user: Text,
    producer: Schema.optional(Text),
    owner: Schema.optional(RecordOwner),
    /** It comes from a producer, and is refused at the disk reserve, unlike the retry of a consumer. */
    isNew: Schema.optional(Schema.Boolean)
  },
  Schema.Void
)

/** Appends or drops a held record. False: there is none, and this does not repeat a recent commit. */
export const Resolve = call("Resolve", { id: Text, user: Text, isCommitted: Schema.Boolean }, Schema.Boolean)

/** The records of these producers about which it is time to ask them, in one shard group. */
export const Unresolved = call(
  "Unresolved",
  { shardGroupId: Int, producers: Schema.Array(Text) },
  Schema.Array(Schema.Struct({ id: Text, producer: Text, topic: Text, partition: Int, record: PackedRecord }))
)

/** `pending`: records before `offset` that are not settled. */
export const Describe = call(
  "Describe",
  group,
  Schema.Struct({
    members: Schema.Array(Member),
    /** `pass` is as in `CursorState`. */
    cursors: Schema.Array(Schema.Struct({ ...place, offset: Int, pending: Int, pass: Schema.optional(Int) }))
  })
)

/** Of a group without members. Without `cursors` the group is deleted. */
export const Reset = call(
  "Reset",
  { ...group, cursors: Schema.optional(Schema.Array(Schema.Struct({ ...place, offset: Int }))) },
  Schema.Void
)

export const consumerChannel = "consumers/1"

export class ConsumerRpcs extends RpcGroup.make(
  Report,
  Commit,
  Position,
  Lock,
  Receive,
  Settle,
  Hold,
  Resolve,
  Unresolved,
  Describe,
  Reset
) {}

type AnyCall = RpcGroup.Rpcs<typeof ConsumerRpcs> | typeof Read | typeof OffsetAt
export type ConsumerCall = AnyCall["_tag"]
export type CallOf<Tag extends ConsumerCall> = Rpc.Payload<Rpc.ExtractTag<AnyCall, Tag>>
export type AnswerOf<Tag extends ConsumerCall> = Rpc.Success<Rpc.ExtractTag<AnyCall, Tag>>
