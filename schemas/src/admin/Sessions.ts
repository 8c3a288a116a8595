/**
 * `/api/v1/sessions`: `GET` lists (parameters `limit`, `prefix`, `connected`, `contains`, `after`), `GET` and `DELETE /<clientId>`,
 * `POST /<clientId>/kick` ends its connection, `POST /<clientId>/clear` drops what waits for it. `GET /api/v1/subscriptions` lists
 * subscriptions (`clientId`, `filter`, `limit`), `GET /api/v1/client-errors` what went wrong for clients of late.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"

/** Messages from and to a client, and the bytes of their payloads. */
const Traffic = Schema.Struct({
  messagesIn: Schema.Number,
  bytesIn: Schema.Number,
  messagesOut: Schema.Number,
  bytesOut: Schema.Number
})
export type Traffic = typeof Traffic.Type

export const SessionSummary = Schema.Struct({
  tenant: Schema.String,
  clientId: Schema.String,
  user: Schema.NullOr(Schema.String),
  connected: Schema.Boolean,
  /** null while no client is connected. */
  address: Schema.NullOr(Schema.String),
  /** `3.1`, `3.1.1` or `5.0`. */
  protocolVersion: Schema.String,
  /** 4294967295 is for ever, 0 ends with the connection. */
  expirySeconds: Schema.Number,
  subscriptions: Schema.Int,
  /** Sent and not yet acknowledged. */
  inflight: Schema.Int,
  /** Waiting to be sent, in memory or in the log. After a restart the log is counted anew, which may take a moment. */
  queued: Schema.Int,
  /** Messages that did not reach the client since the session or the broker began, other than by their expiry. */
  dropped: Schema.Int.pipe(Schema.withDecodingDefaultType(Effect.succeed(0))),
  /** Publishes of the client that were refused since then: not allowed, too many, malformed. */
  refused: Schema.Int.pipe(Schema.withDecodingDefaultType(Effect.succeed(0))),
  /** Since it connected; absent while it is offline. */
  traffic: Schema.optional(Traffic),
  /** The same per second, since an earlier request for this client; 0 at the first. */
  rates: Schema.optional(Traffic),
  /** When the client came, or when it left where it is not connected. */
  sinceMs: Schema.NullOr(Schema.Number)
})
export type SessionSummary = typeof SessionSummary.Type

export const SessionList = Schema.Struct({
  sessions: Schema.Array(SessionSummary),
  /** There are more than were asked for. */
  more: Schema.Boolean
})

export const SubscriptionSummary = Schema.Struct({
  clientId: Schema.String,
  /** As the client wrote it, with `$share/<group>/` where it is shared. */
  filter: Schema.String,
  qos: Schema.Int,
  noLocal: Schema.Boolean,
  retainAsPublished: Schema.Boolean,
  subscriptionId: Schema.NullOr(Schema.Int)
})
export type SubscriptionSummary = typeof SubscriptionSummary.Type

/** A message that was given an identifier and is not acknowledged to the end. */
export const InflightMessage = Schema.Struct({
  packetId: Schema.Int,
  qos: Schema.Int,
  /** null: only the release of its identifier is left to do. */
  topic: Schema.NullOr(Schema.String),
  payloadBytes: Schema.Int,
  /** `unsent`: it goes out (again) as soon as it can. `received`: the client has it, and the exchange of QoS 2 goes on. */
  state: Schema.Literals(["unsent", "sent", "received"]),
  /** It was sent on an earlier connection. */
  duplicate: Schema.Boolean,
  publishedAtMs: Schema.NullOr(Schema.Number)
})
export type InflightMessage = typeof InflightMessage.Type

/** What went wrong for a client: an error, a refusal, or messages that it did not get. */
export const ClientError = Schema.Struct({
  /** Of the last time. */
  atMs: Schema.Number,
  /** For instance `client refused`. */
  what: Schema.String,
  detail: Schema.String,
  address: Schema.String,
  /** How many times in a row. */
  count: Schema.Int
})
export type ClientError = typeof ClientError.Type

/** Clients that something went wrong for, the latest first; their errors newest first. Also of those that were never let in. */
export const ClientErrorList = Schema.Struct({
  clients: Schema.Array(Schema.Struct({ clientId: Schema.String, errors: Schema.Array(ClientError) })),
  more: Schema.Boolean
})

/** Sessions store a reason by its index, so a new one goes at the end. */
export const DisconnectReason = Schema.Literals([
  "normal",
  "with-will",
  "taken-over",
  "kicked",
  "keep-alive-timeout",
  "protocol-error",
  "connection-lost",
  "shutdown",
  "refused-by-broker",
  "node-failure"
])

/** The end of a client's connection. */
export const Disconnect = Schema.Struct({
  /** For `node-failure`, this is when the session was restored. */
  atMs: Schema.Number,
  address: Schema.String,
  reason: DisconnectReason,
  /** The broker's words, or "". */
  detail: Schema.String
})
export type Disconnect = typeof Disconnect.Type

/** It is empty if no node knows of one. */
export const DisconnectList = Schema.Struct({ disconnects: Schema.Array(Disconnect) })

export const SessionView = Schema.Struct({
  ...SessionSummary.fields,
  /** The last one of this session. `GET /disconnects` also knows those of the client's earlier sessions. */
  lastDisconnect: Schema.optional(Disconnect),
  subscriptionList: Schema.Array(SubscriptionSummary),
  /** The first of them, in the order in which they were given an identifier. */
  inflightList: Schema.Array(InflightMessage).pipe(Schema.withDecodingDefaultType(Effect.sync(() => []))),
  /** Newest first. */
  errors: Schema.Array(ClientError).pipe(Schema.withDecodingDefaultType(Effect.sync(() => [])))
})
export type SessionView = typeof SessionView.Type

/** Answer of `POST /<clientId>/clear`: messages that are gone. */
export const SessionCleared = Schema.Struct({ messages: Schema.Int })

export const SubscriptionList = Schema.Struct({ subscriptions: Schema.Array(SubscriptionSummary), more: Schema.Boolean })
