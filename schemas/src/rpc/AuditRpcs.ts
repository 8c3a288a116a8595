/**
 * What nodes call on the owner of a partition of the audit topic, which alone extends its chain.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { AuditEntry, auditPageFields } from "../admin/Audit.js"
import { PartitionRefused } from "./PartitionRpcs.js"

/** A writer is one start of a node. It numbers its entries, so that a repeated call appends nothing twice. */
export const Append = Rpc.make("Append", {
  payload: { partition: Schema.Int, writer: Schema.String, firstSequence: Schema.Int, entries: Schema.Array(AuditEntry) },
  error: PartitionRefused
})

/** Records as they are stored, from the offset or the time on, whichever is later. */
export const Read = Rpc.make("Read", {
  payload: { partition: Schema.Int, fromOffset: Schema.Int, sinceMs: Schema.optional(Schema.Finite) },
  success: Schema.Struct({ records: Schema.Array(Schema.Tuple([Schema.Int, Schema.String])), ...auditPageFields }),
  error: PartitionRefused
})

export const auditChannel = "audit/1"

export class AuditRpcs extends RpcGroup.make(Append, Read).prefix("audit1.") {}
