/**
 * `/api/v1/connections`: `GET` (`protocol`, `contains`, `limit`) lists the connections of clients, `DELETE /<id>` ends one.
 * Those of MQTT clients belong to their sessions.
 */
import * as Schema from "effect/Schema"

/** The name that a protocol is registered by. */
export const ConnectionProtocol = Schema.String
export type ConnectionProtocol = typeof ConnectionProtocol.Type

export const ConnectionSummary = Schema.Struct({
  id: Schema.String,
  protocol: ConnectionProtocol,
  /** As the client calls itself; several connections may have the same. */
  clientId: Schema.String,
  user: Schema.NullOr(Schema.String),
  address: Schema.String,
  sinceMs: Schema.Number
})
export type ConnectionSummary = typeof ConnectionSummary.Type

export const ConnectionList = Schema.Struct({ connections: Schema.Array(ConnectionSummary), more: Schema.Boolean })
export type ConnectionList = typeof ConnectionList.Type

/** In AMQP 1.0, the reason must fit into a frame of 512 bytes. */
export const closeReasonBytesMax = 255

/** The reason is sent to an AMQP client and recorded in the audit log. A longer one is cut to `closeReasonBytesMax` bytes. */
export const CloseConnectionBody = Schema.Struct({ reason: Schema.optional(Schema.String) })
