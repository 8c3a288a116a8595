/**
 * A durable queue that was deleted while its shard group did not have it open. The group removes its shards, and then this record.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

/** Named by the id of the queue's placement. Only the limits on all definitions of a tenant apply, which are settings. */
export const amqpLeftovers = definitionKind("amqp-leftovers", Schema.Struct({ group: Schema.Int, queue: Schema.String }), {
  countMax: Number.MAX_SAFE_INTEGER,
  lengthMax: Number.MAX_SAFE_INTEGER
})
