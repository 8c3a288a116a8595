/**
 * `/api/v1/bans`: `GET` lists, `PUT` and `DELETE /<kind>/<value>`.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { Ban } from "../metadata/Ban.js"

/** Bans that hold now. */
export const BanList = Schema.Array(Ban)

export const PutBanBody = Schema.Struct({
  reason: Schema.String.pipe(Schema.withDecodingDefaultType(Effect.succeed(""))),
  /** Wall-clock ms; absent: for ever. */
  untilMs: Schema.optional(Schema.Int)
})
export type PutBanBody = typeof PutBanBody.Type
