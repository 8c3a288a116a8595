/**
 * The time of the node's last complete backup. It is kept in a file of the data directory, so that it survives a restart.
 * Only `effectmq doctor` uses it: if the file is lost or damaged, the node reports no backup.
 */
import { join } from "node:path"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"

const pathIn = (dataDir: string): string => join(dataDir, "last-backup")

export const recordBackup = (dataDir: string, madeAtMs: number): Effect.Effect<void> =>
  Effect.flatMap(FileSystem.FileSystem, (files) =>
    files.writeFileString(pathIn(dataDir), `${new Date(madeAtMs).toISOString()}\n`, { mode: 0o600 })
  ).pipe(
    Effect.catch(({ message }) =>
      Effect.annotateLogs(Effect.logWarning("the time of the backup could not be recorded"), { problem: message })
    ),
    Effect.provide(NodeFileSystem.layer)
  )

export const lastBackupAtMs = (dataDir: string): Effect.Effect<number | undefined> =>
  Effect.flatMap(FileSystem.FileSystem, (files) => files.readFileString(pathIn(dataDir))).pipe(
    Effect.map((text) => Date.parse(text.trim()) || undefined),
    Effect.orElseSucceed(() => undefined),
    Effect.provide(NodeFileSystem.layer)
  )
