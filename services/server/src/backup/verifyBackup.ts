/**
 * Reads a whole backup, and finds what a restore would miss. It needs no broker and writes nothing.
 */
import { basename, join } from "node:path"
import { processFolder, processStep } from "@effectmq/admin/ProcessLayout"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { TarReader } from "@effectmq/bytes/Tar"
import { layoutOf } from "@effectmq/metadata/recovery/SnapshotRestore"
import { BackupContents, backupFormat, backupNames } from "@effectmq/schemas/admin/Backup"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import * as Encryption from "../storage/Encryption.js"
import type { S3Backups } from "./S3Backups.js"

interface Failure {
  readonly message: string
}

class ReadFile {
  bytes = 0
  crc32c = 0
  private readonly chunks: Array<Uint8Array> | undefined

  constructor(path: string) {
    this.chunks = basename(path) === backupNames.contents || path === backupNames.metadata ? [] : undefined
  }

  add(chunk: Uint8Array): void {
    this.bytes += chunk.length
    this.crc32c = crc32c(chunk, 0, chunk.length, this.crc32c)
    this.chunks?.push(Buffer.from(chunk))
  }

  /** Only the lists of files and the metadata are kept. */
  get content(): Buffer {
    return Buffer.concat(this.chunks ?? [])
  }
}

/** The part of one node. `read` gives undefined for a file that is missing or unreadable. */
export interface BackupPart {
  /** Precedes the paths in a problem. */
  readonly prefix: string
  read(path: string): Effect.Effect<ReadFile | undefined>
}

const inFolder = (files: FileSystem.FileSystem, folder: string, prefix: string): BackupPart => ({
  prefix,
  read: (path) =>
    Effect.suspend(() => {
      const file = new ReadFile(path)
      const reading = Stream.runForEach(files.stream(join(folder, path)), (chunk) => Effect.sync(() => file.add(chunk)))
      return Effect.match(reading, { onSuccess: () => file, onFailure: () => undefined })
    })
})

const inArchive = (archive: Stream.Stream<Uint8Array, Failure>, prefix: string): Effect.Effect<BackupPart, Failure> =>
  Effect.gen(function* () {
    const [reader, filesByPath] = [new TarReader(), new Map<string, ReadFile>()]
    let [file, isOver] = [new ReadFile(""), false]
    const take = (chunk: Uint8Array) => {
      for (const part of reader.push(chunk)) {
        if (part.kind === "file") filesByPath.set(part.entry.path, (file = new ReadFile(part.entry.path)))
        else if (part.kind === "end") isOver = true
        else file.add(part.bytes)
      }
    }
    const damaged = (reason: string) => ({ message: `${prefix}the archive is damaged: ${reason}` })
    yield* Stream.runForEach(archive, (chunk) => Effect.try({ try: () => take(chunk), catch: (error) => damaged(String(error)) }))
    if (!isOver) return yield* Effect.fail(damaged("it ends early"))
    return { prefix, read: (path: string) => Effect.succeed(filesByPath.get(path)) }
  })

/** `path` is the directory of one node or of several, or a tar archive from the admin API. */
export const partsOnDisk = (path: string): Effect.Effect<ReadonlyArray<BackupPart>, Failure, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    if ((yield* files.stat(path)).type !== "Directory") return [yield* inArchive(files.stream(path), "")]
    const names = yield* files.readDirectory(path)
    const ofNodes = names.includes(backupNames.contents) ? [] : names.filter((name) => /^node-\d+$/.test(name))
    return ofNodes.length === 0
      ? [inFolder(files, path, "")]
      : ofNodes.map((name) => inFolder(files, join(path, name), `${name}/`))
  })

export const partsInStore = (backups: S3Backups, name: string): Effect.Effect<ReadonlyArray<BackupPart>, Failure> =>
  Effect.gen(function* () {
    const manifest = yield* backups.manifest(name)
    const metadata = new ReadFile(backupNames.metadata)
    metadata.add(yield* backups.metadata(name, manifest))
    return yield* Effect.forEach(manifest.archives, ({ nodeId, parts }, at) =>
      Effect.map(inArchive(backups.archive(name, at, parts), `node ${nodeId}: `), ({ prefix, read }) => ({
        prefix,
        read: (path: string) => (path === backupNames.metadata ? Effect.succeed(metadata) : read(path))
      }))
    )
  })

const decodeContents = Schema.decodeUnknownEffect(Schema.fromJsonString(BackupContents))

/** Checks the files of one process, and returns their list. */
const checkProcess = (part: BackupPart, folder: string, problems: Set<string>) =>
  Effect.gen(function* () {
    const report = (path: string, problem: string) => void problems.add(`${part.prefix}${folder}${path} ${problem}`)
    const list = yield* part.read(folder + backupNames.contents)
    if (list === undefined) return report(backupNames.contents, "is missing or unreadable")
    const contents = yield* Effect.orElseSucceed(decodeContents(list.content.toString()), () => undefined)
    if (contents === undefined) return report(backupNames.contents, "is damaged")
    if (contents.format > backupFormat) return report(backupNames.contents, `is of a newer release, ${contents.version}`)
    for (const problem of [...(contents.problems ?? []), ...(contents.warnings ?? [])]) problems.add(problem)
    // The metadata have a checksum of their own, and may come from another node.
    for (const listed of contents.files.filter(({ path }) => path !== backupNames.metadata)) {
      const file = yield* part.read(folder + listed.path)
      if (file === undefined) report(listed.path, "is missing or unreadable")
      else if (file.bytes !== listed.bytes || file.crc32c !== listed.crc32c)
        report(listed.path, "differs from what was backed up")
    }
    return contents
  })

/** Encrypted metadata need the master key in `settings`, as they do for a restore. */
const metadataProblems = (settings: Settings, parts: ReadonlyArray<BackupPart>, nodeIds: ReadonlyArray<number>) =>
  Effect.gen(function* () {
    const copies = yield* Effect.forEach(parts, (part) => part.read(backupNames.metadata))
    const lacking = parts.filter((_, at) => copies[at] === undefined)
    const [first] = copies
    if (first === undefined || lacking.length > 0)
      return lacking.map(({ prefix }) => `${prefix}${backupNames.metadata} is missing or unreadable`)
    if (copies.some((copy) => copy?.crc32c !== first.crc32c)) return [`the nodes have different files ${backupNames.metadata}`]
    const { backupNodeIds, groups } = yield* layoutOf([
      yield* Encryption.readExport(settings, backupNames.metadata, first.content)
    ])
    const isIncluded = (id: number) => nodeIds.includes(id) || nodeIds.includes(id % processStep)
    const absentNodes = backupNodeIds.filter((id) => id < processStep && !isIncluded(id))
    const absentGroups = groups.filter(({ replicas }) => replicas.length > 0 && !replicas.some(isIncluded))
    return [
      ...absentNodes.map((id) => `the part of node ${id} is missing`),
      ...(absentGroups.length === 0 ? [] : [`no node has shard group ${absentGroups.map(({ groupId }) => groupId).join(", ")}`])
    ]
  }).pipe(Effect.catch(({ message }) => Effect.succeed([message])))

export const verifyBackup = (settings: Settings, parts: ReadonlyArray<BackupPart>) =>
  Effect.gen(function* () {
    const problems = new Set<string>()
    const lists: Array<BackupContents> = []
    const nodeIds: Array<number> = []
    for (const part of parts) {
      const contents = yield* checkProcess(part, "", problems)
      if (contents === undefined) continue
      lists.push(contents)
      nodeIds.push(contents.nodeId)
      for (let index = 2; index <= (contents.processes ?? 1); index++) {
        const ofProcess = yield* checkProcess(part, `${processFolder(index)}/`, problems)
        if (ofProcess !== undefined) lists.push(ofProcess)
      }
    }
    if (nodeIds.length > 0) for (const problem of yield* metadataProblems(settings, parts, nodeIds)) problems.add(problem)
    const files = lists.flatMap((list) => list.files)
    const bytes = files.reduce((sum, file) => sum + file.bytes, 0)
    return { nodeIds, madeAtMs: lists.at(0)?.madeAtMs, files: files.length, bytes, problems: [...problems] }
  })
