/**
 * `effectmq backup` and `effectmq restore`: a copy of a running node with all that it keeps, and a data directory made of one.
 */
import { dirname, join, resolve } from "node:path"
import process from "node:process"
import { backupNames } from "@effectmq/schemas/admin/Backup"
import { TarReader } from "@effectmq/bytes/Tar"
import * as Args from "@effect/cli/Args"
import * as Command from "@effect/cli/Command"
import * as Options from "@effect/cli/Options"
import type { PlatformError } from "@effect/platform/Error"
import * as FileSystem from "@effect/platform/FileSystem"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { nodeOptions, receive } from "../AdminClient.js"
import { failed } from "../CliFailure.js"
import { date, done } from "../Output.js"
import { loadSettings, settingsOptions } from "../SettingsOptions.js"

const directory = Args.text({ name: "directory" })

const speed = Options.integer("megabytes-per-second").pipe(
  Options.withDescription("rate limit, to protect client traffic"),
  Options.withDefault(50)
)

const unwritable = (path: string) => (error: PlatformError) => failed(`${path} cannot be written: ${error.message}`)

/** Writes the files of an archive below a folder. Answers how many, and their bytes; fails where the archive ends before its end. */
const unpack = (content: ReadableStream<Uint8Array>, folder: string) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const reader = new TarReader()
    const unpacked = { files: 0, bytes: 0 }
    let open: { readonly file: FileSystem.File; readonly scope: Scope.CloseableScope } | undefined
    let last = ""
    let isOver = false
    const closeFile = Effect.suspend(() => {
      const closed = open
      open = undefined
      return closed === undefined ? Effect.void : Effect.ensuring(closed.file.sync, Scope.close(closed.scope, Exit.void))
    })
    const begin = (name: string) =>
      Effect.gen(function* () {
        yield* closeFile
        if (name.startsWith("/") || name.split("/").includes(".."))
          return yield* Effect.fail(failed(`the broker sent a file ${name}`))
        const path = join(folder, name)
        yield* files.makeDirectory(dirname(path), { recursive: true, mode: 0o700 })
        const scope = yield* Scope.make()
        open = { file: yield* Scope.extend(files.open(path, { flag: "w", mode: 0o600 }), scope), scope }
        last = name
        unpacked.files++
      })
    const take = (chunk: Uint8Array) =>
      Effect.gen(function* () {
        const parts = yield* Effect.try({ try: () => reader.push(chunk), catch: (error) => failed((error as Error).message) })
        for (const part of parts) {
          if (part.kind === "file") yield* begin(part.entry.path)
          else if (part.kind === "end") isOver = true
          else if (open !== undefined) {
            yield* open.file.writeAll(part.bytes)
            unpacked.bytes += part.bytes.length
          }
        }
      })
    const cutOff = failed("backup failed: the broker stopped sending, see its log")
    yield* Stream.fromReadableStream(
      () => content,
      () => cutOff
    ).pipe(Stream.runForEach(take), Effect.ensuring(Effect.ignore(closeFile)))
    // Its last file says what the others are.
    if (!isOver || last !== backupNames.contents) yield* Effect.fail(cutOff)
    return unpacked
  }).pipe(
    Effect.catchTags({
      SystemError: (error) => Effect.fail(unwritable(folder)(error)),
      BadArgument: (error) => Effect.fail(unwritable(folder)(error))
    })
  )

export const backup = Command.make(
  "backup",
  {
    directory: directory.pipe(Args.withDescription("target directory; must not exist")),
    speed,
    ...nodeOptions
  },
  (options) =>
    Effect.gen(function* () {
      const files = yield* FileSystem.FileSystem
      const target = resolve(options.directory)
      if (yield* Effect.orElseSucceed(files.exists(target), () => false)) {
        return yield* Effect.fail(failed(`${target} already exists: choose a new directory`))
      }
      // It has its name once it is whole.
      const unfinished = `${target}.unfinished`
      const query = { bytesPerSecond: Math.max(1, options.speed) * 1_000_000 }
      const removed = Effect.ignore(files.remove(unfinished, { recursive: true, force: true }))
      yield* removed
      const content = yield* receive({ ...options, tenant: "default" }, { path: ["backup"], query })
      const unpacked = yield* Effect.onExit(unpack(content, unfinished), (exit) => (Exit.isSuccess(exit) ? Effect.void : removed))
      yield* Effect.mapError(files.rename(unfinished, target), unwritable(target))
      yield* done(
        options.json,
        `Backed up the node to ${target}: ${unpacked.files} files, ${unpacked.bytes} bytes. The backup holds messages and password hashes: keep it safe.`,
        { directory: target, ...unpacked }
      )
    })
).pipe(Command.withDescription("back up a running node: messages, sessions, users, topics, settings"))

export const restore = Command.make(
  "restore",
  { directory: directory.pipe(Args.withDescription("a backup")), ...settingsOptions },
  (options) =>
    Effect.gen(function* () {
      const settings = yield* loadSettings(options)
      // Messages and password hashes are for this user only, as after a start.
      process.umask(0o077)
      const { restoreBackup } = yield* Effect.promise(() => import("@effectmq/server/RestoreBackup"))
      const restored = yield* Effect.mapError(restoreBackup(settings, options.directory), (error) => failed(error.message))
      const { dataDir, madeAtMs, memberIds, processes, topics, users } = restored
      yield* done(
        false,
        `Restored ${dataDir} from the backup of ${date(madeAtMs)}, topics: ${topics}, users: ${users}. ` +
          (memberIds.length === 1
            ? `Start it with effectmq start --data-dir ${dataDir}${processes > 1 ? ` --processes ${processes}` : ""} and your own settings; the old ones are in ${join(options.directory, backupNames.settings)}.`
            : `This starts a new cluster of the nodes ${memberIds.join(", ")}: restore this backup's metadata on each before its first start.`)
      )
    })
).pipe(Command.withDescription("restore a backup into an empty data directory"))
