/**
 * `/api/v1/tenants/<name>/contents`: the preview of a tenant's deletion.
 */
import * as Schema from "effect/Schema"

export const TenantContents = Schema.Struct({
  /** By kind of object, such as `topics`. A kind of which the tenant has nothing is absent. */
  counts: Schema.Record(Schema.String, Schema.Int),
  /** Says in words what a deletion loses. */
  loss: Schema.String,
  /** The tenant has users, topics or queues, so its deletion needs `loss=accept`. */
  needsConsent: Schema.Boolean
})
export type TenantContents = typeof TenantContents.Type
