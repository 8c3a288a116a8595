/**
 * Adapts `FileLogCopy` to the port `PreparedBackup`.
 */
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import * as Stream from "effect/Stream"
import { type BackupFile, type CapturedBackup, IsDeletedShard, type PreparedBackup } from "../../../ports/EngineBackup.js"
import type { StorageError } from "../../../StorageError.js"
import type { FileLog } from "../FileLog.js"
import { type CopiedFile, prepareCopy } from "./FileLogCopy.js"
import type { ScrubReports } from "../recovery/Scrub.js"
import { toStorageError } from "../../../disk/StorageFailure.js"

const copying = <A>(subject: string, task: () => Promise<A>): Effect.Effect<A, StorageError> =>
  Effect.tryPromise({ try: task, catch: (cause) => toStorageError(`copying ${subject}`, cause) })

const asBackupFile = (file: CopiedFile): BackupFile => ({
  path: file.path,
  sizeBytes: file.sizeBytes,
  damage: () => file.damage,
  read: (position, bytesMax) => copying(file.path, () => file.read(position, bytesMax))
})

export const prepareFileBackup = (log: FileLog, reports: ScrubReports): Effect.Effect<PreparedBackup, StorageError, Scope> =>
  Effect.gen(function* () {
    const isDeleted = yield* IsDeletedShard
    const copy = yield* Effect.acquireRelease(
      copying("the log", () => prepareCopy(log, reports, isDeleted)),
      (prepared) => Effect.promise(prepared.release)
    )
    const pause = Effect.acquireRelease(
      Effect.sync(() => log.wal.pause()),
      (resume) => Effect.sync(resume)
    )
    const paused = Effect.andThen(
      pause,
      Effect.promise(() => log.wal.writeEnded())
    )
    const capture = Effect.map(paused, (): CapturedBackup => {
      const captured = copy.capture()
      // A failure is reported when the files are requested.
      captured.catch(() => undefined)
      return { files: copying("the log", async () => Stream.map(Stream.fromIterable(await captured), asBackupFile)) }
    })
    return { capture }
  })
