/**
 * Makes a data directory of a backup (`schemas/src/admin/Backup`), before the node's first start.
 *
 * While it works the file `restoring` lies in the directory: a node does not start on half a backup, and the next restore begins anew.
 */
import { dirname, join, resolve } from "node:path"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { forgetLogNames } from "@effectmq/messaging/cluster/forwarding/forgetLogNames"
import { BackupContents, backupFormat, backupNames, nodeBackupFolder } from "@effectmq/schemas/admin/Backup"
import type { Resolved } from "@effectmq/schemas/config/Settings"
import { tierTopic } from "@effectmq/schemas/ReservedTopics"
import * as DirectoryLock from "@effectmq/storage/disk/DirectoryLock"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { keysFolder } from "@effectmq/storage/encryption/Keyring"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import { markAsCopy } from "@effectmq/storage/tier/writerMarks"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { makeFolderDurably, syncFolder, syncFoldersOf, writeDurably } from "./DurableNames.js"
import { processFolder } from "../processes/ProcessPart.js"
import { type RestoredMetadata, readMetadata, restoreInto } from "./RestoreMetadata.js"
import { StartError, startErrorOf } from "../lifecycle/StartError.js"

const chunkBytes = 1024 * 1024
const marker = "restoring"

/** What a node keeps in its data directory, beside the lock. */
const kept = /^(shards|rocksdb|process-\d+|raft\.sqlite.*|metadata\.sqlite)$/

const failed = (message: string, cause?: unknown) => new StartError({ message, cause })
const told = (what: string) => (cause: { readonly message: string }) => failed(`${what}: ${cause.message}`, cause)

/** Fails where a restore into the data directory has not come to its end. */
export const refuseHalfRestored = (dataDir: string): Effect.Effect<void, StartError, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const isHalf = yield* Effect.orElseSucceed(files.exists(join(dataDir, marker)), () => false)
    if (isHalf) yield* Effect.fail(failed(`a restore into ${resolve(dataDir)} did not finish: run it again`))
  })

const contentsOf = (directory: string) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const path = join(directory, backupNames.contents)
    const text = yield* Effect.mapError(files.readFileString(path), () =>
      failed(`${directory} is not a complete backup: ${path} is missing`)
    )
    const contents = yield* Effect.mapError(Schema.decodeUnknownEffect(Schema.fromJsonString(BackupContents))(text), (cause) =>
      failed(`${path} cannot be read: ${cause.message}`, cause)
    )
    if (contents.format > backupFormat) {
      return yield* Effect.fail(failed(`${directory} is a backup of a newer release (${contents.version}): restore it with that`))
    }
    return contents
  })

/** Copies a file and makes it durable; fails where it is not what the backup held. */
const copyChecked = (from: string, to: string, { bytes, crc32c: wanted }: BackupContents["files"][number]) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    yield* files.makeDirectory(dirname(to), { recursive: true, mode: 0o700 })
    const source = yield* files.open(from, { flag: "r" })
    const target = yield* files.open(to, { flag: "w", mode: 0o600 })
    let sum = 0
    let copied = 0
    for (;;) {
      const chunk = yield* source.readAlloc(chunkBytes)
      if (Option.isNone(chunk)) break
      sum = crc32c(chunk.value, 0, chunk.value.length, sum)
      copied += chunk.value.length
      yield* target.writeAll(chunk.value)
    }
    yield* target.sync
    if (copied !== bytes || sum !== wanted) yield* Effect.fail(failed(`${from} is damaged: it differs from what was backed up`))
  }).pipe(
    Effect.scoped,
    Effect.catchTag("PlatformError", (cause) => Effect.fail(told(from)(cause)))
  )

/** The engines of one process. Returns the problems that its part of the backup lists. */
const restoreEngines = (from: string, to: string) =>
  Effect.gen(function* () {
    const { files, problems = [] } = yield* contentsOf(from)
    const copied = files.filter(({ path }) => path.includes("/") && !path.includes(".."))
    for (const file of copied) yield* copyChecked(join(from, file.path), join(to, file.path), file)
    const paths = copied.map(({ path }) => path)
    if (paths.length > 0) yield* Effect.mapError(syncFoldersOf(to, paths), told(to))
    const directory = join(to, backupNames.shards)
    const shardIds = yield* Effect.tap(ShardEngine, forgetLogNames).pipe(
      Effect.flatMap((engine) => engine.list),
      Effect.provide(FileEngine.layer({ directory })),
      Effect.mapError(startErrorOf)
    )
    // The node that was backed up may still use the same objects in the tier.
    if (shardIds.some(({ topic }) => topic === tierTopic)) {
      yield* Effect.tryPromise({
        try: () => markAsCopy(NodeDisk.make, directory),
        catch: (cause) => failed((cause as Error).message, cause)
      })
    }
    return problems
  })

export interface RestoredBackup extends RestoredMetadata {
  readonly madeAtMs: number
  readonly processes: number
  /** What was damaged or missing when the backup was made. */
  readonly problems: ReadonlyArray<string>
}

/** A backup of several nodes has a folder for each of them. Any other directory is returned unchanged. */
export const backupOfNode = (directory: string, nodeId: number): Effect.Effect<string, StartError, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const names = yield* Effect.orElseSucceed((yield* FileSystem.FileSystem).readDirectory(directory), (): Array<string> => [])
    const nodeIds = names.flatMap((name) => /^node-(\d+)$/.exec(name)?.[1] ?? [])
    if (nodeIds.length === 0 || names.includes(backupNames.contents)) return directory
    if (names.includes(nodeBackupFolder(nodeId))) return join(directory, nodeBackupFolder(nodeId))
    return yield* failed(`the backup ${directory} has the nodes ${nodeIds.join(",")}, not ${nodeId}`)
  })

export const restoreBackup = (
  resolved: Resolved,
  directory: string
): Effect.Effect<RestoredBackup, StartError, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const contents = yield* contentsOf(directory)
    // The metadata name the owners of partitions and virtual hosts by their ids.
    if (contents.nodeId !== resolved.settings["node.id"]) {
      yield* Effect.fail(
        failed(`${directory} is a backup of node ${contents.nodeId}: restore and start it with --set node.id=${contents.nodeId}`)
      )
    }
    // A missing or wrong master key is noticed before anything is copied.
    yield* readMetadata(resolved.settings, join(directory, backupNames.metadata))
    const dataDir = resolve(resolved.settings["data.dir"])
    yield* Effect.mapError(makeFolderDurably(dataDir), told(dataDir))
    yield* Effect.mapError(DirectoryLock.holdHere(dataDir), startErrorOf)
    const begun = join(dataDir, marker)
    const present = (yield* Effect.mapError(files.readDirectory(dataDir), told(dataDir))).filter((name) => kept.test(name))
    const isBegun = yield* Effect.orElseSucceed(files.exists(begun), () => false)
    if (present.length > 0 && !isBegun) {
      yield* Effect.fail(failed(`${dataDir} already contains data (${present.join(", ")}): use an empty --data-dir`))
    }
    yield* Effect.mapError(writeDurably(begun, `${resolve(directory)}\n`), told(begun))
    const syncDataDir = Effect.mapError(syncFolder(dataDir), told(dataDir))
    for (const name of present) yield* Effect.mapError(files.remove(join(dataDir, name), { recursive: true }), told(name))
    // It would say that the restored data have the current key.
    yield* Effect.ignore(files.remove(join(dataDir, keysFolder, "rewritten")))
    // The witnesses of deleted data would say that the restored data are outdated.
    yield* Effect.ignore(files.remove(join(dataDir, "witness"), { recursive: true }))
    const { processes = 1 } = contents
    const problems = [...(yield* restoreEngines(directory, dataDir))]
    for (let index = 2; index <= processes; index++) {
      problems.push(...(yield* restoreEngines(join(directory, processFolder(index)), join(dataDir, processFolder(index)))))
    }
    const restored = yield* restoreInto(resolved, join(directory, backupNames.metadata), { withMessages: true })
    yield* syncDataDir
    yield* Effect.mapError(files.remove(begun), told(begun))
    yield* syncDataDir
    return { ...restored, madeAtMs: contents.madeAtMs, processes, problems: [...problems, ...(contents.warnings ?? [])] }
  }).pipe(Effect.scoped)
