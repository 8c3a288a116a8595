/**
 * `GET /api/v1/retained` (`filter`, `limit`) lists retained messages, `GET` and `DELETE /retained/<topic>`;
 * `GET /api/v1/delayed` (`limit`) lists messages that wait, `GET /delayed/<id>` has one with its payload, `DELETE` cancels it.
 * `GET /api/v1/sessions/<clientId>/messages` does the same for the messages that wait for one client. `POST /api/v1/publish` publishes one.
 */
import * as Schema from "effect/Schema"
import { contentFields as typedFields } from "./Records.js"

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

export const WaitingSummary = Schema.Struct({
  id: Schema.String,
  /** It was sent and not acknowledged, so the client may have it already. */
  wasSent: Schema.Boolean,
  ...messageFields
})
export type WaitingSummary = typeof WaitingSummary.Type

export const WaitingView = Schema.Struct({ ...WaitingSummary.fields, ...contentFields })
export type WaitingView = typeof WaitingView.Type

/** Oldest first. `next` is the parameter `after` of the next page, and is absent on the last one. */
export const WaitingList = Schema.Struct({ messages: Schema.Array(WaitingSummary), next: Schema.optional(Schema.String) })
export type WaitingList = typeof WaitingList.Type

/** Without a payload the message is empty. With `retain`, that deletes the topic's retained message. */
export const PublishBody = Schema.Struct({
  topic: Schema.String,
  /** Default: 0. */
  qos: Schema.optional(Schema.Literals([0, 1, 2])),
  retain: Schema.optional(Schema.Boolean),
  /** MQTT's Message Expiry Interval. */
  expirySeconds: Schema.optional(Schema.Int.check(Schema.isBetween({ minimum: 1, maximum: 0xffffffff }))),
  ...typedFields
})
