/**
 * `GET /api/v1/events?watch=/alarms&watch=/status`: server-sent events. Each is the answer to one of the paths: first as it is now, then again
 * whenever it has changed.
 */
import * as Schema from "effect/Schema"

export const watchesMax = 30

/** What stands behind `data:`. */
export const WatchEvent = Schema.Struct({
  /** The path as it was asked for. */
  watch: Schema.String,
  /** As the path alone is answered: 200, or why not. */
  status: Schema.Int,
  /** The header `effectmq-warning` of that answer. */
  warning: Schema.optionalKey(Schema.String),
  /** Its header `effectmq-stale`. */
  stale: Schema.optionalKey(Schema.String),
  body: Schema.optionalKey(Schema.Unknown)
})
export type WatchEvent = typeof WatchEvent.Type
