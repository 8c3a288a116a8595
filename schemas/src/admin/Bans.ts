/**
 * `/api/v1/bans`: `GET` lists, `GET /match` finds the ban of a client, `PUT` and `DELETE /<kind>/<value>`.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { Ban } from "../metadata/Ban.js"

/** Bans that hold now. */
export const BanList = Schema.Array(Ban)

/** `ban` is absent if the client is not banned. */
export const BanMatch = Schema.Struct({
  ban: Schema.optional(
    Schema.Struct({ kind: Ban.fields.kind, value: Schema.String, reason: Schema.String, untilMs: Schema.optional(Schema.Number) })
  )
})
export type BanMatch = typeof BanMatch.Type

export const PutBanBody = Schema.Struct({
  reason: Schema.String.pipe(Schema.withDecodingDefaultType(Effect.succeed(""))),
  /** Wall-clock ms; absent: for ever. */
  untilMs: Schema.optional(Schema.Int)
})
export type PutBanBody = typeof PutBanBody.Type
