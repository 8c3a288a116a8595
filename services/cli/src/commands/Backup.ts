/**
 * `effectmq backup` and `effectmq restore`: a copy of a running node with all that it keeps, and a data directory made of one.
 */
import { join } from "node:path"
import process from "node:process"
import { backupNames } from "@effectmq/schemas/admin/Backup"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { nodeOptions } from "../adminClient/AdminClient.js"
import { listProblems, pausedJobsText } from "../backup/backupProblems.js"
import { failed, usage } from "../CliFailure.js"
import { backupArchives } from "../backup/backupArchives.js"
import { backUpToDirectory } from "../backup/directoryBackup.js"
import { verify } from "../backup/verify.js"
import * as Flags from "../options/Flags.js"
import { date, done } from "../output/Output.js"
import { backUpToS3, isS3Url, listBackups, restoreFromS3 } from "../backup/S3Backup.js"
import { loadSettings, settingsOptions } from "../options/SettingsOptions.js"
import { megabytes, period, quantityOption } from "../options/UnitOptions.js"

const directory = Argument.String("directory")

const speed = quantityOption(
  "megabytes-per-second",
  megabytes,
  "how much each node sends per second (a number is MB), to protect client traffic; default: 50MB"
).pipe(Flag.withDefault(50_000_000))

const nodes = Flags.repeatedText(
  "node",
  "admin API URL of a node to back up; name a voter last; default: the nodes that have the data"
)

const s3Options = {
  keep: Flags.optionalInteger("keep", "S3: keep this many backups and delete older ones; default: keep all"),
  every: Flag.optional(quantityOption("every", period, "S3: keep running and back up at this interval; default: back up once")),
  list: Flags.flag("list", "S3: only list the backups of the folder"),
  config: settingsOptions.config,
  parts: settingsOptions.parts,
  set: settingsOptions.set
}

export const backup = Command.make(
  "backup",
  {
    directory: directory.pipe(
      Argument.withDescription(
        "target directory, which must not exist, or s3://BUCKET/FOLDER, or az://CONTAINER/FOLDER; or the word verify"
      )
    ),
    verified: Argument.String("backup").pipe(
      Argument.withDescription("after the word verify: the backup whose files and checksums are checked, without a broker"),
      Argument.optional
    ),
    speed,
    nodes,
    ...s3Options,
    ...nodeOptions
  },
  (options) =>
    Effect.gen(function* () {
      const [keep, everyMs] = [Option.getOrUndefined(options.keep), Option.getOrUndefined(options.every)]
      if (options.directory === "verify") {
        if (Option.isNone(options.verified)) return yield* usage("name the backup to verify: effectmq backup verify DIRECTORY")
        if ((keep ?? everyMs ?? options.nodes[0]) !== undefined || options.list)
          return yield* usage("--keep, --every, --list and --node do not apply to backup verify")
        const { settings } = yield* loadSettings({ ...options, dataDir: Option.none(), port: Option.none() })
        return yield* verify(settings, options.verified.value, options.json)
      }
      if (Option.isSome(options.verified))
        return yield* usage(`unexpected argument ${options.verified.value}: a backup has one target`)
      const archives = backupArchives(options, options.nodes, options.speed)
      if (isS3Url(options.directory)) {
        const { settings } = yield* loadSettings({ ...options, dataDir: Option.none(), port: Option.none() })
        if (options.list) return yield* listBackups(settings, options.directory, options.json)
        if (keep !== undefined && keep < 1) return yield* Effect.fail(usage("--keep must be at least 1"))
        return yield* backUpToS3(settings, options.directory, { archives, keep, everyMs, json: options.json })
      }
      if ((keep ?? everyMs ?? options.set[0]) !== undefined || options.list || Option.isSome(options.config))
        return yield* Effect.fail(usage("--keep, --every, --list, --config and --set need a target s3://BUCKET/FOLDER"))
      yield* backUpToDirectory(options.directory, yield* archives, options.json)
    })
).pipe(Command.withDescription("back up a running node or cluster with all its data, or verify a backup"))

export const restore = Command.make(
  "restore",
  {
    directory: directory.pipe(
      Argument.withDescription("a backup: a directory, s3://BUCKET/FOLDER/NAME or az://CONTAINER/FOLDER/NAME")
    ),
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
      const { backupOfNode, restoreBackup } = yield* Effect.promise(() => import("@effectmq/server/backup/RestoreBackup"))
      const isS3 = isS3Url(options.directory)
      if (!isS3 && Option.isSome(options.nodeIds)) return yield* Effect.fail(usage("--node-ids needs a backup in S3"))
      const asFailure = Effect.mapError(({ message }: Error) => failed(message))
      const source = isS3 ? options.directory : yield* asFailure(backupOfNode(options.directory, settings.settings["node.id"]))
      const hasAllNodes = isS3 || source !== options.directory
      const restored = isS3
        ? yield* restoreFromS3(settings, options.directory, Option.getOrUndefined(options.nodeIds))
        : yield* asFailure(restoreBackup(settings, source))
      if (restored === undefined) return yield* done(false, "The data directory was restored from this backup before.")
      if (restored.problems.length > 0)
        process.stderr.write(`Warning: this backup was incomplete when it was taken:${listProblems(restored.problems)}\n`)
      const oldSettings = isS3 ? "" : `; the old ones are in ${join(source, backupNames.settings)}`
      const { dataDir, madeAtMs, memberIds, processes, topics, users } = restored
      yield* done(
        false,
        `Restored ${dataDir} from the backup of ${date(madeAtMs)}, topics: ${topics}, users: ${users}. ` +
          (memberIds.length === 1
            ? `Start it with effectmq start --data-dir ${dataDir}${processes > 1 ? ` --processes ${processes}` : ""} and your own settings${oldSettings}.`
            : `This starts a new cluster of the nodes ${memberIds.join(", ")}: restore this backup${hasAllNodes ? "" : "'s metadata"} on each before its first start.`) +
          pausedJobsText(restored.pausedJobs)
      )
    })
).pipe(Command.withDescription("restore a backup into an empty data directory"))
