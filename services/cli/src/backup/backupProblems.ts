/**
 * What a node has found missing or damaged while it made a backup.
 */
import { join } from "node:path"
import process from "node:process"
import { type BackupContents, backupNames } from "@effectmq/schemas/admin/Backup"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import { failed } from "../CliFailure.js"

/** Returns the problems of all processes of the node whose backup is in the folder. */
export const problemsIn = (folder: string) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const parts = ["", ...(yield* files.readDirectory(folder)).filter((name) => /^process-\d+$/.test(name))]
    const texts = yield* Effect.forEach(parts, (part) => files.readFileString(join(folder, part, backupNames.contents)))
    return texts.flatMap((text) => (JSON.parse(text) as BackupContents).problems ?? [])
  }).pipe(Effect.mapError(({ message }) => failed(`${folder} cannot be read: ${message}`)))

export const printWarnings = (warnings: ReadonlyArray<string> = []): void => {
  for (const warning of warnings) process.stderr.write(`Warning: ${warning}.\n`)
}

export const listProblems = (problems: ReadonlyArray<string>): string => problems.map((problem) => `\n  ${problem}`).join("")

export const incompleteBackup = (target: string, problems: ReadonlyArray<string>): string =>
  `the backup ${target} lacks data:${listProblems(problems)}\n` +
  "It can be restored, but keep your earlier backups, and back up another node or try again after the repair."
