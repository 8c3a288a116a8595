/**
 * The JSON records that one activation of a shard group hands to the next in a planned move. They are never written to disk.
 */
import * as Schema from "effect/Schema"

const Int = Schema.Number
const Text = Schema.String

/** The messages that the group has taken from one other group. */
export const CarriedInbox = Schema.Struct({
  groupId: Int,
  /** The other group's activation, and the numbers of `acks` for it. */
  start: Text,
  live: Int,
  failed: Int,
  /** By tenant, the offsets in the other group's log before which messages are only for persistent sessions. */
  firstEnds: Schema.Array(Schema.Tuple([Text, Schema.Struct({ log: Text, ends: Schema.Array(Int) })]))
})
export type CarriedInbox = typeof CarriedInbox.Type

export const CarriedPeers = Schema.Struct({ lineage: Text, inboxes: Schema.Array(CarriedInbox) })
export type CarriedPeers = typeof CarriedPeers.Type

/** A message on its way to an MQTT client. */
const CarriedMessage = Schema.Struct({
  /** A record batch of one message, in base64. It is empty if there is an `index`, or if a message in flight is no longer stored. */
  batch: Text,
  /** The position of that batch among the tenant's carried messages, which are records of their own. Since 0.11.0. */
  index: Schema.optional(Int),
  qos: Schema.Literals([0, 1, 2]),
  retain: Schema.Boolean,
  subscriptionIds: Schema.optional(Schema.Array(Int)),
  /** The name and the filter of the shared subscription that it belongs to. Since 0.10.0. */
  group: Schema.optional(Schema.Tuple([Text, Text]))
})
export type CarriedMessage = typeof CarriedMessage.Type

/** A message that an MQTT client was sent, and has not acknowledged to the end. */
const CarriedDelivery = Schema.Struct({
  ...CarriedMessage.fields,
  packetId: Int,
  /** `releasing` means that the client has not been sent its PUBREL yet. */
  state: Schema.Literals(["sent", "releasing", "released"]),
  source: Int,
  offset: Int,
  handOut: Int
})
export type CarriedDelivery = typeof CarriedDelivery.Type

/** The parts of a connected MQTT session that `__sessions` lacks. */
export const CarriedSession = Schema.Struct({
  clientId: Text,
  connection: Int,
  connectedAtMs: Int,
  address: Text,
  receiveMaximum: Int,
  /** The subscriptions that the client has no right to at present. */
  resting: Schema.Array(Text),
  /** Unsent messages that are in no log. */
  waiting: Schema.Array(CarriedMessage),
  /** In the order in which they were sent. Since 0.10.0. */
  inflight: Schema.optional(Schema.Array(CarriedDelivery)),
  /** For a session that is not stored: the records that it would have in `__sessions`, in base64. */
  clean: Schema.optional(
    Schema.Struct({ header: Text, subscriptions: Schema.Array(Schema.Tuple([Text, Text])), progress: Schema.optional(Text) })
  )
})
export type CarriedSession = typeof CarriedSession.Type

/** The records of one partition that the members of a RocketMQ group hold. Since 0.10.0. */
export const CarriedLeases = Schema.Struct({
  tenant: Text,
  group: Text,
  topic: Text,
  topicId: Int,
  partition: Int,
  /** The number in the receipt handles of the group and topic. */
  life: Int,
  /** The offset of each record, its holder, and the milliseconds for which it stays invisible. */
  leases: Schema.Array(Schema.Tuple([Int, Text, Int]))
})
export type CarriedLeases = typeof CarriedLeases.Type
