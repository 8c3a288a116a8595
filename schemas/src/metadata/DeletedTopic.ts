/**
 * A deleted topic whose partitions may still be in an object store. The record is written together with the deletion, so it outlasts a crash
 * of the nodes that remove the partitions. It is kept in the tenant `default`, and is named by the topic's id.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

export const DeletedTopic = Schema.Struct({
  tenant: Schema.String,
  name: Schema.String,
  createdAtMs: Schema.Int,
  /** The engines with an object store that the topic has used. */
  engines: Schema.Array(Schema.String)
})
export type DeletedTopic = typeof DeletedTopic.Type

export const deletedTopics = definitionKind("deleted-topics", DeletedTopic, { countMax: 10_000 })
