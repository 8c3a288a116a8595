/**
 * How the owners of a topic's partitions hand their data files to the one committer of an Iceberg connector.
 *
 * Frozen as version 1. Each connector has a channel of its own.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

export const icebergChannelOf = (run: string): string => `iceberg/1/${run}`

/** The bounds are in Iceberg's binary form for single values, as base64. */
export const ColumnMetrics = Schema.Struct({
  id: Schema.Int,
  nulls: Schema.Int,
  nans: Schema.optional(Schema.Int),
  lower: Schema.optional(Schema.String),
  upper: Schema.optional(Schema.String)
})
export type ColumnMetrics = typeof ColumnMetrics.Type

export const DataFile = Schema.Struct({
  path: Schema.String,
  /** The hours or days since 1970. It is null in a table without partitions, and for rows without a `_timestamp`. */
  period: Schema.NullOr(Schema.Int),
  rows: Schema.Int,
  sizeBytes: Schema.Int,
  columns: Schema.Array(ColumnMetrics)
})
export type DataFile = typeof DataFile.Type

/** The files of one batch. They may be committed only while the table has the position `expected` for that history of the partition. */
export const Proposal = Schema.Struct({
  tableUuid: Schema.String,
  specId: Schema.Int,
  name: Schema.String,
  logId: Schema.String,
  partition: Schema.Int,
  expected: Schema.optional(Schema.Int),
  until: Schema.Int,
  /** Stored with the position `until`, so that a log can tell whether the table's rows are its own. */
  evidence: Schema.optional(Schema.String),
  files: Schema.Array(DataFile)
})
export type Proposal = typeof Proposal.Type

/** The outcome is unknown, and the call may be repeated. */
export class CommitFailed extends Schema.TaggedError<CommitFailed>()("CommitFailed", {
  message: Schema.String,
  pauseMs: Schema.Number
}) {}

/** Only nodes of release 0.10.0 call this, for a proposal whose files are all stored and unmixed. */
const Commit = Rpc.make("Commit", {
  payload: Proposal.fields,
  /** `outdated`: the table has changed since the files were written, so they will never be committed. */
  success: Schema.Literals(["committed", "outdated"]),
  error: CommitFailed
})

export const DataPart = Schema.Struct({
  ...DataFile.fields,
  /** The rows are of several periods, so the file belongs to a partition spec without fields. */
  isMixed: Schema.optional(Schema.Boolean),
  /** The file is not stored yet, and `path` is its folder. The committer joins it with others of the same `layout`, which is a hash of the fields and their ids. */
  unstored: Schema.optional(Schema.Struct({ layout: Schema.String, bytes: Schema.Uint8Array }))
})
export type DataPart = typeof DataPart.Type

export const PartsProposal = Schema.Struct({ ...Proposal.fields, files: Schema.Array(DataPart) })
export type PartsProposal = typeof PartsProposal.Type

const CommitParts = Rpc.make("CommitParts", { payload: PartsProposal.fields, success: Commit.successSchema, error: CommitFailed })

export class IcebergRpcs extends RpcGroup.make(Commit, CommitParts) {}
