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
