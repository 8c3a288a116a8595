/**
 * The messages of the stream `broker/2` between two shard groups. The caller publishes on it, and learns the host's subscriptions and wills.
 *
 * | first byte | the frame is |
 * | --- | --- |
 * | `{` | a `PeerMessage` in JSON. Unknown kinds and fields are ignored |
 * | 0 | a record batch of messages. Its producer id is the tenant's index among those that the caller has named. Its base sequence is the source of the caller's log that holds the messages |
 * | 1 | the offsets of the records of the next batch, if they have gaps |
 * | 2 | numbered messages in the compact form of `ForwardFrame`, which are in no log |
 */
import * as Schema from "effect/Schema"
import { kind, orLaterKinds } from "../json/CheckedJson.js"
import { ExternalIdentity } from "../metadata/ExternalIdentity.js"

export const brokerStreamChannel = "broker/2"

const Int = Schema.Number
const Text = Schema.String
const optional = Schema.optional
const Flag = optional(Schema.Boolean)
const Connection = Schema.Tuple([Text, Int])
const Offsets = Schema.Array(Int)

export const RouteChange = Schema.Tuple([Text, Int])
export type RouteChange = readonly [filter: string, kinds: number]

/** A tenant of the caller, and the name of its log. A log that was lost and begun anew has another name. */
export const NamedTenant = Schema.Struct({
  name: Text,
  log: Text,
  /** By source, the committed end of that log when the caller named the tenant. A vacant index has none. */
  ends: optional(Offsets)
})
export type NamedTenant = typeof NamedTenant.Type

/** Client id; a batch with the message in base64, or null to withdraw it; the delay in seconds; the user and its external identity. */
export const WillChange = Schema.Tuple([
  Text,
  Schema.NullOr(Text),
  Int,
  Schema.optionalKey(Text),
  Schema.optionalKey(ExternalIdentity)
])
export type WillChange = typeof WillChange.Type

/** For each shared subscription with members in several shard groups, the group that was chosen for a message. */
export const SharedChoices = Schema.Record(Text, Int)

export const PeerMessage = orLaterKinds(
  Schema.Union([
    /** The caller's first message. `start` identifies its activation, and `router` its process. */
    kind("hello", { start: Text, tenants: Schema.Array(NamedTenant), router: Text }),
    /** Names the next index, or a vacant one. In the list of `hello`, a vacant index has an empty name. */
    kind("tenant", { tenant: NamedTenant, index: optional(Int) }),
    /** The caller has retired the tenant, whose index is now vacant. The host repeats this message after its last `acks` for the tenant's log. */
    kind("retired", { tenant: Text, index: Int }),
    /** The caller's process routes by all changes up to the number. */
    kind("confirmed", { number: Int }),
    /** The caller has the routes that `welcome` named. From now on the confirmations of its process count for it. */
    kind("synced", {}),
    /** The host considers the caller offline. */
    kind("fenced", {}),
    /** The host does not know its own subscribers yet. With a `lineage`, publishers wait for it until it repeats this with `isSlow`. */
    kind("starting", { start: Text, lineage: optional(Text), isSlow: Flag }),
    /** The host accepts messages: those after number `live`, and those of the caller's logs from the positions on. */
    kind("welcome", {
      start: Text,
      /** Set if the host has been handed its clients: the `start` of the first activation in that series of planned moves. */
      lineage: optional(Text),
      live: Int,
      /** As in `acks`. */
      failed: optional(Int),
      /** Tenant, name of the log, positions. */
      logs: Schema.Array(Schema.Tuple([Text, Text, Offsets])),
      /** As `logs`, with one past the highest offsets that have arrived, if messages have arrived beyond the positions. */
      reached: optional(Schema.Array(Schema.Tuple([Text, Text, Offsets]))),
      /** The number of the host's latest route change. Only one link of each process carries the routes. */
      routes: Int,
      /** Always true. Release 0.10.0 sends `retired`, and the `index` of `tenant`, only to a host that sets this. */
      reusesIndexes: Flag,
      /** The cluster went on without the caller. */
      wasLost: Flag,
      /** How long this message has waited for wills of the caller's clients that the host was storing. */
      delayedMs: optional(Int)
    }),
    /** Precedes `welcome`: the host has published or cancelled the wills of these clients of the caller. */
    kind("willsHandled", {
      tenant: Text,
      clientIds: Schema.Array(Text),
      /** For each client, the timestamp that the will had in `wills`, which identifies the connection. */
      connections: Schema.Array(Int)
    }),
    /** Wills that the caller publishes if the host goes offline. Without `isOnlyCopy`, every group has them and the lowest one publishes. */
    kind("wills", {
      tenant: Text,
      changes: Schema.Array(WillChange),
      isOnlyCopy: Flag,
      /** Always true. Without this, release 0.10.0 does not take the timestamp of a will for the number of its connection. */
      namesConnections: Flag
    }),
    /** Changes of the host's clients whose events a rule reads. Each entry begins with a client id and the number of its connection. */
    kind("lastEvents", {
      tenant: Text,
      /** The caller drops what it keeps of these connections. */
      ended: optional(Schema.Array(Connection)),
      /** The caller drops what it keeps of these clients' earlier connections in other groups. */
      connected: optional(Schema.Array(Connection)),
      /** The end of these connections was published late. If such a client is connected to the caller, that says so again. */
      reported: optional(Schema.Array(Connection)),
      /** The topic and the JSON that the caller publishes if the host is lost. `isOnlyCopy` is as in `wills`. */
      kept: optional(Schema.Array(Schema.Tuple([Text, Int, Text, Text]))),
      isOnlyCopy: Flag
    }),
    /** `isWhole` marks a part of the whole table, which ends with `whole`. */
    kind("routes", { tenant: Text, number: optional(Int), isWhole: Flag, changes: Schema.Array(RouteChange) }),
    /** The table is complete, and replaces what the host reported before. */
    kind("whole", { number: Int }),
    /** The host has all messages up to number `live`, except that it could not store number `failed`. `logs` has tenant, source and position. */
    kind("acks", { live: optional(Int), failed: optional(Int), logs: optional(Schema.Array(Schema.Tuple([Text, Int, Int]))) })
  ])
)
export type PeerMessage = typeof PeerMessage.Type
