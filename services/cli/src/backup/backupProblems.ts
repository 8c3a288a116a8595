/**
 * What a node has found missing or damaged while it made a backup.
 */
import { join } from "node:path"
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

export const listProblems = (problems: ReadonlyArray<string>): string => problems.map((problem) => `\n  ${problem}`).join("")

export const incompleteBackup = (target: string, problems: ReadonlyArray<string>): string =>
  `the backup ${target} lacks data:${listProblems(problems)}\n` +
  "It can be restored, but keep your earlier backups, and back up another node or try again after the repair."

const jobsShownMax = 20

/** The sentence with which a restore ends. It is empty if no job waits. */
export const pausedJobsText = (jobs: ReadonlyArray<string>): string =>
  jobs.length === 0
    ? ""
    : `\nThese jobs reach other systems, so they are paused:${listProblems(jobs.slice(0, jobsShownMax))}` +
      `${jobs.length > jobsShownMax ? `\n  and ${jobs.length - jobsShownMax} more` : ""}\n` +
      "If this copy replaces the original, resume them with effectmq connector resume --restored and effectmq mirror resume NAME."
