/**
 * Version 1 of the values in the compacted topic `__peers`, where a tenant keeps what it must know about other nodes after a restart.
 * The values are JSON. A list of offsets has one for each source of a log.
 *
 * | key | value |
 * | --- | --- |
 * | `log` | the name that the tenant's log was given when it was created |
 * | `history` | the history of the shard group when that name was given |
 * | `filter/<node>/<filter>` | the end offsets of the log when that node reported the subscription |
 * | `outage/<node>` | identifies the outage of that node during which its filters were stored |
 * | `incomplete` | the time since when some node has been offline or has not handed over its retained messages |
 * | `position/<node>` | the next offsets that the node wants |
 * | `copied/<node>` | `Copied`, which is no longer written. A node removes the rows that it finds |
 * | `heard` | offsets in this node's log: messages that have arrived from other nodes since `heard/<node>` was written are stored from here on |
 * | `heard/<node>` | `Heard` |
 * | `will/<node>/<client id>` | the connection of that node's client whose will this node has published or cancelled |
 */
import * as Schema from "effect/Schema"

const Offsets = Schema.Array(Schema.Number)

/** The messages that have arrived from another node's log. */
export const Heard = Schema.Struct({
  /** The name of that log. */
  log: Schema.String,
  /** All messages before these offsets have arrived. */
  positions: Offsets,
  /** Source and offset of later QoS 2 messages that have arrived too. */
  ahead: Schema.optional(Schema.Array(Schema.Tuple([Schema.Number, Schema.Number])))
})
export type Heard = typeof Heard.Type

/** Another node has all changes of this node's retained messages before the position, as long as its own log has this name. */
export const Copied = Schema.Struct({ log: Schema.String, position: Schema.Number })
export type Copied = typeof Copied.Type

export const peerStateSchema = (key: string): Schema.Codec<unknown> => {
  if (key === "log" || key === "history" || key.startsWith("outage/")) return Schema.String as Schema.Codec<unknown>
  if (key.startsWith("copied/")) return Copied as Schema.Codec<unknown>
  if (key.startsWith("heard/")) return Heard as Schema.Codec<unknown>
  if (key === "incomplete" || key.startsWith("will/")) return Schema.Number as Schema.Codec<unknown>
  return /^(heard$|filter\/|position\/)/.test(key) ? (Offsets as Schema.Codec<unknown>) : Schema.Unknown
}
