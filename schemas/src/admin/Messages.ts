/**
 * `GET /api/v1/retained` (`filter`, `limit`) lists retained messages, `GET` and `DELETE /retained/<topic>`;
 * `GET /api/v1/delayed` (`limit`) lists messages that wait, `GET /delayed/<id>` has one with its payload, `DELETE` cancels it.
 */
import * as Schema from "effect/Schema"

/** A message without its payload. */
const messageFields = {
  topic: Schema.String,
  qos: Schema.Int,
  payloadBytes: Schema.Int,
  publisher: Schema.String,
  publishedAtMs: Schema.Number,
  /** null: it does not expire. */
  expiresAtMs: Schema.NullOr(Schema.Number)
}

/** What one message has besides. */
const contentFields = {
  payloadBase64: Schema.String,
  contentType: Schema.optional(Schema.String),
  responseTopic: Schema.optional(Schema.String),
  /** User properties of MQTT 5, headers of other protocols. */
  headers: Schema.optional(Schema.Array(Schema.Struct({ name: Schema.String, value: Schema.String })))
}

export const RetainedSummary = Schema.Struct(messageFields)
export type RetainedSummary = typeof RetainedSummary.Type

export const RetainedView = Schema.Struct({ ...messageFields, ...contentFields })
export type RetainedView = typeof RetainedView.Type

export const RetainedList = Schema.Struct({ messages: Schema.Array(RetainedSummary), more: Schema.Boolean })

export const DelayedSummary = Schema.Struct({
  id: Schema.String,
  dueMs: Schema.Number,
  /** Why the message is due and still waits. */
  blockedBy: Schema.optional(Schema.String),
  ...messageFields
})
export type DelayedSummary = typeof DelayedSummary.Type

export const DelayedView = Schema.Struct({ ...DelayedSummary.fields, ...contentFields })
export type DelayedView = typeof DelayedView.Type

export const DelayedList = Schema.Struct({ messages: Schema.Array(DelayedSummary), more: Schema.Boolean })
