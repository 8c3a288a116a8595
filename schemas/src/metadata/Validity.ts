/**
 * When a rule, a role or a grant is in force. Every given field must hold.
 */
import * as Schema from "effect/Schema"

/** The latest time that a `Date` can hold. */
const Time = Schema.Int.check(Schema.isBetween({ minimum: 0, maximum: 8.64e15 }))

export const Validity = Schema.Struct({
  /** Wall-clock ms, inclusive. */
  fromMs: Schema.optional(Time),
  /** Wall-clock ms, exclusive. */
  untilMs: Schema.optional(Time),
  /** Weekly hours, such as `Mon-Fri 08:00-18:00, Sat 22:00-02:00`. */
  hours: Schema.optional(Schema.String),
  /** Of `hours`, by its IANA name; default UTC. */
  timeZone: Schema.optional(Schema.String)
})
export type Validity = typeof Validity.Type
