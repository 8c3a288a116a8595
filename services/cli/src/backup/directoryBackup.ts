/**
 * `effectmq backup` with a directory as its target.
 */
import { dirname, join, resolve } from "node:path"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { BackupContents, backupNames, nodeBackupFolder } from "@effectmq/schemas/admin/Backup"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { incompleteBackup, problemsIn } from "./backupProblems.js"
import { CliFailure, failed } from "../CliFailure.js"
import { done } from "../output/Output.js"
import { unpack } from "./unpackArchive.js"
import { cutOff, type NodeArchive } from "./backupArchives.js"
import { durableNames, saveFile } from "../files/saveFile.js"

/** Keeps the fields of a newer release. */
const ContentsFile = Schema.fromJsonString(Schema.StructWithRest(BackupContents, [Schema.Record(Schema.String, Schema.Unknown)]))

const contentsOf = (folder: string) =>
  Effect.flatMap(FileSystem.FileSystem, (files) => files.readFileString(join(folder, backupNames.contents))).pipe(
    Effect.flatMap(Schema.decodeUnknownEffect(ContentsFile))
  )

/** Replaces the metadata in the backup of one node, because all nodes of a cluster must be restored with the same metadata. */
export const replaceMetadata = (folder: string, metadata: Uint8Array) =>
  Effect.gen(function* () {
    const contents = yield* contentsOf(folder)
    const files = contents.files.map((file) =>
      file.path === backupNames.metadata
        ? { ...file, bytes: metadata.length, crc32c: crc32c(metadata, 0, metadata.length) }
        : file
    )
    yield* saveFile(join(folder, backupNames.metadata), metadata)
    yield* saveFile(join(folder, backupNames.contents), JSON.stringify({ ...contents, files }, undefined, 2))
  })

const writeArchives = (directory: string, archives: ReadonlyArray<NodeArchive>) =>
  Effect.gen(function* () {
    const write = ({ content, nodeId }: NodeArchive) =>
      Effect.gen(function* () {
        const folder = nodeId === undefined ? directory : join(directory, nodeBackupFolder(nodeId))
        const size = yield* unpack(content, folder, cutOff)
        const problems = (yield* problemsIn(folder)).map((problem) =>
          nodeId === undefined ? problem : `node ${nodeId}: ${problem}`
        )
        return { folder, problems, ...size }
      })
    const parts = yield* Effect.forEach(archives, write, { concurrency: "unbounded" })
    const lastFolder = parts.at(-1)?.folder ?? directory
    const metadata = yield* (yield* FileSystem.FileSystem).readFile(join(lastFolder, backupNames.metadata))
    for (const { folder } of parts.slice(0, -1)) yield* replaceMetadata(folder, metadata)
    const total = (field: "files" | "bytes") => parts.reduce((sum, part) => sum + part[field], 0)
    return {
      size: { files: total("files"), bytes: total("bytes") },
      problems: [...parts.flatMap(({ problems }) => problems), ...((yield* contentsOf(lastFolder)).warnings ?? [])]
    }
  })

export const backUpToDirectory = (directory: string, archives: ReadonlyArray<NodeArchive>, json: boolean) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const target = resolve(directory)
    if (yield* Effect.orElseSucceed(files.exists(target), () => false))
      return yield* failed(`${target} already exists: choose a new directory`)
    const { makeFolderDurably, renameDurably, syncFoldersOf } = yield* durableNames
    // The directory gets its final name only when the backup is complete.
    const unfinished = `${target}.unfinished`
    const remove = Effect.ignore(files.remove(unfinished, { recursive: true, force: true }))
    yield* remove
    const { problems, size } = yield* makeFolderDurably(dirname(target)).pipe(
      Effect.andThen(writeArchives(unfinished, archives)),
      Effect.tap(
        Effect.flatMap(files.readDirectory(unfinished, { recursive: true }), (paths) => syncFoldersOf(unfinished, paths))
      ),
      Effect.onError(() => remove),
      Effect.tap(renameDurably(unfinished, target)),
      Effect.mapError((error) => (error instanceof CliFailure ? error : failed(`${target} cannot be written: ${error.message}`)))
    )
    if (problems.length > 0) return yield* failed(incompleteBackup(target, problems))
    const nodeIds = archives.flatMap(({ nodeId }) => nodeId ?? [])
    const subject = nodeIds.length === 0 ? "the node" : `node ${nodeIds.join(", ")}`
    yield* done(
      json,
      `Backed up ${subject} to ${target}: ${size.files} files, ${size.bytes} bytes. The backup holds messages and password hashes: keep it safe.`,
      { directory: target, ...size, ...(nodeIds.length > 0 && { nodeIds }) }
    )
  })
