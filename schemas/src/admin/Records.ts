/**
 * `/api/v1/records/<topic>`: `GET` browses and searches all partitions of a stored topic together, `POST` produces a record.
 */
import { NonNegativeInt } from "../json/fields.js"
import * as Schema from "effect/Schema"

/** Longer keys, headers and values are cut, unless the request asks for a whole record. */
export const shownBytesMax = 16 * 1024

export const DecodedValue = Schema.Struct({
  /** The subject, or the id that the payload names. */
  schema: Schema.String,
  /** Absent: the payload does not match, and `error` says why. */
  json: Schema.optional(Schema.String),
  error: Schema.optional(Schema.String)
})
export type DecodedValue = typeof DecodedValue.Type

export const BrowsedRecord = Schema.Struct({
  partition: Schema.Int,
  offset: Schema.Int,
  timestampMs: Schema.Number,
  /** Read as UTF-8. */
  key: Schema.NullOr(Schema.String),
  /** Present if the key is binary or was cut, so that `key` does not show its bytes. */
  keyBase64: Schema.optional(Schema.String),
  /** Present if the key was cut: its whole size. */
  keyBytes: Schema.optional(Schema.Int),
  /** Present if the key matches the subject `<topic>-key`. */
  decodedKey: Schema.optional(DecodedValue),
  /** A header has `valueBase64` if its value is binary. */
  headers: Schema.Array(
    Schema.Struct({ name: Schema.String, value: Schema.String, valueBase64: Schema.optional(Schema.String) })
  ),
  /** null: a tombstone. */
  valueBase64: Schema.NullOr(Schema.String),
  /** Before it was cut. */
  valueBytes: Schema.Int,
  decoded: Schema.optional(DecodedValue),
  /** Present if a part of the record was cut. */
  isCut: Schema.optional(Schema.Literal(true))
})
export type BrowsedRecord = typeof BrowsedRecord.Type

export const RecordPage = Schema.Struct({
  /** Newest first. */
  records: Schema.Array(BrowsedRecord),
  /** The range that this page covers, as an offset for each partition. The older page ends at `from`, the newer one begins at `to`. */
  from: Schema.String,
  to: Schema.String,
  hasOlder: Schema.Boolean,
  hasNewer: Schema.Boolean,
  /** Records that were read for this page. */
  scanned: Schema.Int,
  /** Partitions that could not be read, and are left out. */
  unavailable: Schema.Array(Schema.Struct({ partition: Schema.Int, reason: Schema.String }))
})
export type RecordPage = typeof RecordPage.Type

/** The fields of a message that somebody types. */
export const contentFields = {
  payload: Schema.optional(Schema.String),
  /** In place of `payload`. */
  payloadBase64: Schema.optional(Schema.String.check(Schema.isPattern(/^[A-Za-z0-9+/]*={0,2}$/u, { message: "invalid Base64" }))),
  headers: Schema.optional(Schema.Record(Schema.String, Schema.String))
}

/** Without a payload it is a tombstone. */
export const ProduceBody = Schema.Struct({
  key: Schema.optional(Schema.String),
  /** Absent: the key chooses the partition. */
  partition: Schema.optional(NonNegativeInt),
  ...contentFields,
  /** The payload is JSON, and is encoded by the latest schema of this subject. */
  subject: Schema.optional(Schema.String)
})

/** Deletes the records of a partition whose offsets are below `beforeOffset`. */
export const TrimBody = Schema.Struct({ partition: NonNegativeInt, beforeOffset: NonNegativeInt })
