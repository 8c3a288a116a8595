/**
 * `POST /api/v1/storage/open`: makes the topics whose definitions lie beside their data and that the cluster does not know.
 */
import * as Schema from "effect/Schema"

export const OpenedTopic = Schema.Struct({
  tenant: Schema.String,
  name: Schema.String,
  engine: Schema.String,
  /** `known`: the cluster has such a topic, which stays as it is. */
  state: Schema.Literals(["opened", "known", "refused"]),
  /** Why it was refused. */
  reason: Schema.optional(Schema.String)
})
export type OpenedTopic = typeof OpenedTopic.Type

export const OpenedTopicList = Schema.Array(OpenedTopic)
