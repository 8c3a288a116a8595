/**
 * The calls with which one node captures a consistent backup of several nodes or processes, in the order in which it makes them.
 * See docs/architecture/storage.md#backups.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

/** `status` is the HTTP status with which the admin API reports the failure. */
export const BackupRefused = Schema.TaggedStruct("BackupRefused", { status: Schema.Int, message: Schema.String })
export type BackupRefused = typeof BackupRefused.Type

/** `caughtUp` lists the nodes of the backup whose replicas have every committed entry. */
export const PausedGroup = Schema.Struct({ groupId: Schema.Int, epoch: Schema.Int, caughtUp: Schema.Array(Schema.Int) })
export type PausedGroup = typeof PausedGroup.Type

/** These become the fields of the same names in `BackupContents`. */
export const BackupFindings = Schema.Struct({
  problems: Schema.Array(Schema.String),
  warnings: Schema.Array(Schema.String),
  isUnconfirmed: Schema.Boolean
})
export type BackupFindings = typeof BackupFindings.Type

/** Waits for the HTTP request with this id, discards an earlier attempt, and prepares the engines. Returns the ids of the node's other processes. */
const PrepareBackup = Rpc.make("PrepareBackup", {
  payload: Schema.Struct({ backupId: Schema.String }),
  success: Schema.Array(Schema.Int),
  error: BackupRefused
})

/** Begins a pause, and stops the commits of the journals that have a replica on one of these nodes. The pause expires if it is not resumed. */
const PauseCommits = Rpc.make("PauseCommits", {
  payload: Schema.Struct({ pauseId: Schema.String, nodeIds: Schema.Array(Schema.Int) }),
  success: Schema.Array(PausedGroup)
})

/** Captures the engines, and stops their writes for the rest of the pause. */
const CaptureBackup = Rpc.make("CaptureBackup", {
  payload: Schema.Struct({ backupId: Schema.String, pauseId: Schema.String }),
  error: BackupRefused
})

/** Ends a pause. Returns false if the pause has expired or never began. */
const ResumeWrites = Rpc.make("ResumeWrites", { payload: Schema.Struct({ pauseId: Schema.String }), success: Schema.Boolean })

/** Lets the node answer its HTTP request with the last capture. */
const SendBackup = Rpc.make("SendBackup", {
  payload: Schema.Struct({ backupId: Schema.String, findings: BackupFindings }),
  error: BackupRefused
})

export const backupChannel = "backup/1"

export class BackupRpcs extends RpcGroup.make(PrepareBackup, PauseCommits, CaptureBackup, ResumeWrites, SendBackup) {}
