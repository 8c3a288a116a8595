/**
 * `GET /api/v1/backup` (`bytesPerSecond`): a tar archive of the whole node as of one moment.
 *
 * | file | what it is |
 * | --- | --- |
 * | `shards/...` | the directory of the storage engine `file` |
 * | `rocksdb/...` | the same of `rocksdb`, and so of every other engine that makes backups |
 * | `process-K/...` | with `--processes`: the engines of another process, and a `backup.json` that lists their files |
 * | `metadata.snapshot` | as `GET /api/v1/cluster/export` gives it |
 * | `settings.yaml` | what was set in file, environment and flags; no secrets |
 * | `backup.json` | `BackupContents`, the last file: where it is missing, so is more |
 */
import * as Schema from "effect/Schema"

export const backupFormat = 1

export const backupNames = {
  contents: "backup.json",
  metadata: "metadata.snapshot",
  settings: "settings.yaml",
  shards: "shards/"
} as const

/** The folder of one node in a directory that holds the backup of several nodes. */
export const nodeBackupFolder = (nodeId: number): string => `node-${nodeId}`

export const BackupContents = Schema.Struct({
  format: Schema.Int,
  /** Of the software that made it. */
  version: Schema.String,
  nodeId: Schema.Int,
  /** Absent in the part of another process, and in backups of release 0.6.0. */
  clusterId: Schema.optional(Schema.String),
  madeAtMs: Schema.Number,
  /** Processes of the node; absent: one. */
  processes: Schema.optional(Schema.Int),
  /** Why this process's part lacks data: damaged files, and replicas that were being copied. Absent if it is complete. */
  problems: Schema.optional(Schema.Array(Schema.String)),
  /** What a backup lacks although it has all data of its nodes, such as shard groups that only other nodes store. Absent if it lacks nothing. */
  warnings: Schema.optional(Schema.Array(Schema.String)),
  /** True if the cluster could not confirm that the backup has the latest writes, for example without a quorum. */
  isUnconfirmed: Schema.optional(Schema.Boolean),
  /** All others of this process, with the CRC-32C of what is in them. */
  files: Schema.Array(Schema.Struct({ path: Schema.String, bytes: Schema.Int, crc32c: Schema.Int }))
})
export type BackupContents = typeof BackupContents.Type
