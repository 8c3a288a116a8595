/**
 * The records of the audit topic, as they are stored and as `GET /api/v1/audit/:chain` gives them. They are stored data: fields may only be added.
 */
import * as Schema from "effect/Schema"

/** Each is a partition, so that a flood of logins pushes no change out. */
export const auditChains = ["changes", "access"] as const
export const AuditChainName = Schema.Literals(auditChains)
export type AuditChainName = typeof AuditChainName.Type

const text = Schema.optional(Schema.String)

export const AuditEntry = Schema.Struct({
  atMs: Schema.Int,
  nodeId: Schema.Int,
  kind: Schema.String,
  /** "" for what belongs to no tenant. */
  tenant: Schema.String,
  /** The user, or who made a change. */
  by: text,
  clientId: text,
  address: text,
  action: text,
  target: text,
  detail: text,
  /** Of a summary: it happened so many more times, the last at `atMs`. */
  count: Schema.optional(Schema.Int)
})
export type AuditEntry = typeof AuditEntry.Type

export const AuditRecord = Schema.Struct({
  ...AuditEntry.fields,
  offset: Schema.Int,
  /** The hash of the record before it; "" for the first. */
  previous: Schema.String,
  /** SHA-256, in hex, of the record without this field as JSON with sorted keys and no spaces. */
  hash: Schema.String
})
export type AuditRecord = typeof AuditRecord.Type

export const auditPageFields = { startOffset: Schema.Int, nextOffset: Schema.Int, endOffset: Schema.Int }

/** A search may end before it has found anything: go on from `nextOffset` until that is `endOffset`. */
export const AuditPage = Schema.Struct({ records: Schema.Array(AuditRecord), ...auditPageFields })
