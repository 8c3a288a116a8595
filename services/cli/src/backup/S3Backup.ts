/**
 * `effectmq backup` and `effectmq restore` with an `s3://` or `az://` URL.
 */
import { join, resolve } from "node:path"
import process from "node:process"
import { backupNames } from "@effectmq/schemas/admin/Backup"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import type { BackupFolder } from "@effectmq/server/backup/S3Backups"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import { incompleteBackup } from "./backupProblems.js"
import { type CliFailure, failed, usage } from "../CliFailure.js"
import { endings, setEnding } from "../processes/runProcess.js"
import type { NodeArchive } from "./backupArchives.js"
import { replaceMetadata } from "./directoryBackup.js"
import { durableNames, saveFile } from "../files/saveFile.js"
import { done, list } from "../output/Output.js"
import { unpack } from "./unpackArchive.js"

/** In the data directory: the URL of the backup that it was restored from. */
const originFile = "restored-from"

/** Below the longest time that a timer can wait. */
const intervalMsMax = 24 * 86_400_000

export const isS3Url = (target: string): boolean => /^(s3|az):\/\//.test(target)

export const asFailure = Effect.mapError(({ message }: { readonly message: string }) => failed(message))

export const openFolder = (settings: Settings, url: string) =>
  Effect.flatMap(
    Effect.promise(() => import("@effectmq/server/backup/S3Backups")),
    ({ open }) => Effect.mapError(open(settings, url), ({ message }) => usage(message))
  )

export const listBackups = (settings: Settings, url: string, asJson: boolean) =>
  Effect.gen(function* () {
    const { backups, url: folder } = yield* openFolder(settings, url)
    const describe = (name: string) =>
      Effect.map(backups.manifest(name), ({ archives }) => ({
        url: `${folder}/${name}`,
        nodeIds: archives.map(({ nodeId }) => nodeId),
        bytes: archives.reduce((sum, { bytes }) => sum + bytes, 0)
      }))
    const all = yield* asFailure(Effect.flatMap(backups.names(), (names) => Effect.forEach(names, describe, { concurrency: 8 })))
    yield* list(asJson, all, ["backup", "nodes", "bytes"], (one) => [one.url, one.nodeIds.join(","), one.bytes])
  }).pipe(Effect.scoped)

export interface UploadOptions {
  /** Is run before each backup, and returns one archive for each node. */
  readonly archives: Effect.Effect<ReadonlyArray<NodeArchive>, CliFailure>
  readonly keep: number | undefined
  readonly everyMs: number | undefined
  readonly json: boolean
}

export const backUpToS3 = (settings: Settings, url: string, { archives, everyMs, json, keep }: UploadOptions) =>
  Effect.gen(function* () {
    const { backups, name: given, url: folder } = yield* openFolder(settings, url)
    if (given !== undefined)
      return yield* Effect.fail(
        usage(`the URL must name only the folder, ${folder}, because each backup is named after its time`)
      )
    const once = Effect.gen(function* () {
      const { manifest, name, problems } = yield* backups.upload((yield* archives).map(({ content }) => content))
      const pruned = keep === undefined ? Effect.succeed([]) : backups.prune(keep, name)
      if (problems.length > 0) {
        // It replaces only older backups that also lack data, and does not end a schedule.
        const note = yield* Effect.match(pruned, {
          onFailure: ({ message }) => `\nOlder backups were not deleted: ${message}`,
          onSuccess: (names) => (names.length === 0 ? "" : `\nDeleted ${names.join(", ")}.`)
        })
        const message = `${incompleteBackup(`${folder}/${name}`, problems)}${note}`
        return everyMs === undefined ? yield* Effect.fail(failed(message)) : void process.stderr.write(`effectmq: ${message}\n`)
      }
      const nodeIds = manifest.archives.map(({ nodeId }) => nodeId)
      const unpruned = ({ message }: Error) =>
        failed(`${folder}/${name} is complete, but older backups were not deleted: ${message}`)
      const deleted = yield* Effect.mapError(pruned, unpruned)
      yield* done(
        json,
        `Backed up node ${nodeIds.join(", ")} to ${folder}/${name}.${deleted.length === 0 ? "" : ` Deleted ${deleted.join(", ")}.`}`,
        { url: `${folder}/${name}`, nodeIds, deleted }
      )
    }).pipe(Effect.catchTag("S3BackupError", ({ message }) => Effect.fail(failed(message))))
    if (everyMs === undefined) return yield* once
    if (everyMs > intervalMsMax) return yield* Effect.fail(usage("--every must be at most 24d"))
    // The first backup shows whether the command is right. A later failure does not end the schedule.
    yield* once
    const later = Effect.catch(once, ({ message }) => Effect.sync(() => process.stderr.write(`effectmq: ${message}\n`)))
    // A stop is a success only between two backups.
    const wait = setEnding(endings.scheduled)
    yield* wait
    yield* Effect.schedule(Effect.all([setEnding(endings.finite), later, wait]), Schedule.fixed(everyMs))
  }).pipe(Effect.scoped)

/** All nodes of a cluster must restore the same backup, so only that of a single node is chosen without its name. */
const newestOf = ({ backups, url }: BackupFolder) =>
  Effect.gen(function* () {
    const name = (yield* backups.names()).at(-1)
    if (name === undefined) return yield* Effect.fail(failed(`there is no backup in ${url}`))
    if ((yield* backups.manifest(name)).archives.length === 1) return name
    return yield* Effect.fail(
      failed(`the URL must name one backup, which must be the same on every node. The newest is ${url}/${name}`)
    )
  })

const download = ({ backups }: BackupFolder, name: string, nodeId: number, nodeIds: string | undefined, folder: string) =>
  Effect.gen(function* () {
    const manifest = yield* backups.manifest(name)
    const ids = manifest.archives.map((archive) => archive.nodeId)
    const index = ids.indexOf(nodeId)
    const isAsExpected = nodeIds === undefined || String(nodeIds.split(",").map(Number).toSorted()) === String(ids.toSorted())
    if (index < 0 || !isAsExpected)
      return yield* Effect.fail(
        failed(`the backup ${name} has the nodes ${ids.join(",")}, not ${isAsExpected ? nodeId : nodeIds}`)
      )
    const archive = backups.archive(name, index, manifest.archives[index]?.parts ?? 0)
    yield* unpack(
      Stream.mapError(archive, ({ message }) => failed(message)),
      folder,
      failed(`the backup ${name} is damaged: it ends early`)
    )
    yield* replaceMetadata(folder, yield* backups.metadata(name, manifest))
  })

/** Downloads the node's part into its data directory, and restores that. undefined: the directory was restored from this backup before. */
export const restoreFromS3 = (resolved: Resolved, url: string, nodeIds: string | undefined) =>
  Effect.gen(function* () {
    const { settings } = resolved
    const files = yield* FileSystem.FileSystem
    const { refuseHalfRestored, restoreBackup } = yield* Effect.promise(() => import("@effectmq/server/backup/RestoreBackup"))
    const dataDir = resolve(settings["data.dir"])
    const [origin, staging] = [join(dataDir, originFile), join(dataDir, "download")]
    const hasData =
      (yield* files.exists(join(dataDir, backupNames.shards))) && (yield* Effect.isSuccess(refuseHalfRestored(dataDir)))
    if (hasData) {
      const before = yield* Effect.orElseSucceed(files.readFileString(origin), () => "")
      if (before.trim() === url.replace(/\/$/, "")) return undefined
      return yield* Effect.fail(failed(`${dataDir} already contains data: use an empty --data-dir`))
    }
    const folder = yield* openFolder(settings, url)
    const name = folder.name ?? (yield* newestOf(folder))
    yield* (yield* durableNames).makeFolderDurably(dataDir)
    yield* files.remove(staging, { recursive: true, force: true })
    yield* Effect.addFinalizer(() => Effect.ignore(files.remove(staging, { recursive: true, force: true })))
    yield* download(folder, name, settings["node.id"], nodeIds, staging)
    yield* saveFile(origin, `${folder.url}/${name}\n`)
    return yield* restoreBackup(resolved, staging)
  }).pipe(
    Effect.scoped,
    Effect.mapError((error) => (error._tag === "CliFailure" ? error : failed(error.message)))
  )
