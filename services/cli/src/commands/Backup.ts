/**
 * `effectmq backup` and `effectmq restore`: a copy of a running node with all that it keeps, and a data directory made of one.
 */
import { join, resolve } from "node:path"
import process from "node:process"
import { backupNames } from "@effectmq/schemas/admin/Backup"
import * as Args from "@effect/cli/Args"
import * as Command from "@effect/cli/Command"
import * as Options from "@effect/cli/Options"
import * as FileSystem from "@effect/platform/FileSystem"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import { type AdminTarget, nodeOptions, receive } from "../AdminClient.js"
import { incompleteBackup, listProblems, problemsIn } from "../backupProblems.js"
import { type CliFailure, failed, usage } from "../CliFailure.js"
import * as Flags from "../internal/Flags.js"
import { date, done } from "../Output.js"
import { backUpToS3, isS3Url, listBackups, restoreFromS3 } from "../S3Backup.js"
import { loadSettings, settingsOptions } from "../SettingsOptions.js"
import { unpack, unwritable } from "../unpackArchive.js"
import { megabytes, period, quantityOption } from "../UnitOptions.js"

const directory = Args.text({ name: "directory" })

const speed = quantityOption(
  "megabytes-per-second",
  megabytes,
  "how much is copied per second (a number is MB), to protect client traffic; default: 50MB"
).pipe(Options.withDefault(50_000_000))

const s3Options = {
  nodes: Flags.repeatedText("node", "S3: admin API URL of a node to back up; name a voter last; default: the node of --admin"),
  keep: Flags.optionalInteger("keep", "S3: keep this many backups and delete older ones; default: keep all"),
  every: Options.optional(
    quantityOption("every", period, "S3: keep running and back up at this interval; default: back up once")
  ),
  list: Flags.flag("list", "S3: only list the backups of the folder"),
  config: settingsOptions.config,
  set: settingsOptions.set
}

const cutOff = failed("backup failed: the broker stopped sending data. See its log for the cause")

/** The node is asked each time the stream is run. */
const archiveOf = (target: AdminTarget, bytesPerSecond: number): Stream.Stream<Uint8Array, CliFailure> =>
  receive(target, { path: ["backup"], query: { bytesPerSecond } }).pipe(
    Effect.map((content) =>
      Stream.fromReadableStream(
        () => content,
        () => cutOff
      )
    ),
    Stream.unwrap
  )

export const backup = Command.make(
  "backup",
  {
    directory: directory.pipe(Args.withDescription("target directory, which must not exist, or s3://BUCKET/FOLDER")),
    speed,
    ...s3Options,
    ...nodeOptions
  },
  (options) =>
    Effect.gen(function* () {
      const [keep, everyMs] = [Option.getOrUndefined(options.keep), Option.getOrUndefined(options.every)]
      if (isS3Url(options.directory)) {
        const { settings } = yield* loadSettings({ ...options, dataDir: Option.none(), port: Option.none() })
        if (options.list) return yield* listBackups(settings, options.directory, options.json)
        if (keep !== undefined && keep < 1) return yield* Effect.fail(usage("--keep must be at least 1"))
        const admins = options.nodes.length === 0 ? [options.admin] : options.nodes.map(Option.some)
        const archives = admins.map((admin) => archiveOf({ ...options, admin }, options.speed))
        return yield* backUpToS3(settings, options.directory, { archives, keep, everyMs, json: options.json })
      }
      if ((keep ?? everyMs ?? options.nodes[0] ?? options.set[0]) !== undefined || options.list || Option.isSome(options.config))
        return yield* Effect.fail(usage("--node, --keep, --every, --list, --config and --set need a target s3://BUCKET/FOLDER"))
      const files = yield* FileSystem.FileSystem
      const target = resolve(options.directory)
      if (yield* Effect.orElseSucceed(files.exists(target), () => false)) {
        return yield* Effect.fail(failed(`${target} already exists: choose a new directory`))
      }
      // It has its name once it is whole.
      const unfinished = `${target}.unfinished`
      const removed = Effect.ignore(files.remove(unfinished, { recursive: true, force: true }))
      yield* removed
      const unpacked = yield* Effect.onExit(unpack(archiveOf(options, options.speed), unfinished, cutOff), (exit) =>
        Exit.isSuccess(exit) ? Effect.void : removed
      )
      yield* Effect.mapError(files.rename(unfinished, target), unwritable(target))
      const problems = yield* problemsIn(target)
      if (problems.length > 0) return yield* Effect.fail(failed(incompleteBackup(target, problems)))
      yield* done(
        options.json,
        `Backed up the node to ${target}: ${unpacked.files} files, ${unpacked.bytes} bytes. The backup holds messages and password hashes: keep it safe.`,
        { directory: target, ...unpacked }
      )
    })
).pipe(Command.withDescription("back up a running node: messages, sessions, users, topics, settings"))

export const restore = Command.make(
  "restore",
  {
    directory: directory.pipe(Args.withDescription("a backup: a directory, or s3://BUCKET/FOLDER/NAME")),
    nodeIds: Flags.optionalText(
      "node-ids",
      "S3: refuse a backup that does not have exactly these nodes, such as 1,2,3; default: any nodes"
    ),
    ...settingsOptions
  },
  (options) =>
    Effect.gen(function* () {
      const settings = yield* loadSettings(options)
      // Messages and password hashes are for this user only, as after a start.
      process.umask(0o077)
      const { restoreBackup } = yield* Effect.promise(() => import("@effectmq/server/RestoreBackup"))
      const isS3 = isS3Url(options.directory)
      if (!isS3 && Option.isSome(options.nodeIds)) return yield* Effect.fail(usage("--node-ids needs a backup in S3"))
      const restored = isS3
        ? yield* restoreFromS3(settings, options.directory, Option.getOrUndefined(options.nodeIds))
        : yield* Effect.mapError(restoreBackup(settings, options.directory), (error) => failed(error.message))
      if (restored === undefined) return yield* done(false, "The data directory was restored from this backup before.")
      if (restored.problems.length > 0)
        process.stderr.write(`Warning: this backup was incomplete when it was taken:${listProblems(restored.problems)}\n`)
      const oldSettings = isS3 ? "" : `; the old ones are in ${join(options.directory, backupNames.settings)}`
      const { dataDir, madeAtMs, memberIds, processes, topics, users } = restored
      yield* done(
        false,
        `Restored ${dataDir} from the backup of ${date(madeAtMs)}, topics: ${topics}, users: ${users}. ` +
          (memberIds.length === 1
            ? `Start it with effectmq start --data-dir ${dataDir}${processes > 1 ? ` --processes ${processes}` : ""} and your own settings${oldSettings}.`
            : `This starts a new cluster of the nodes ${memberIds.join(", ")}: restore this backup${isS3 ? "" : "'s metadata"} on each before its first start.`)
      )
    })
).pipe(Command.withDescription("restore a backup into an empty data directory"))
