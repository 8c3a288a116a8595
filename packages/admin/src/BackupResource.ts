/**
 * `/backup`: the whole node as a tar archive, as of the moment at which it was asked for, while the node goes on.
 *
 * The shards are copied first, then the metadata: whatever is in a shard has its topic and its users there.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { tarEnd, tarHeader, tarPadding } from "@effectmq/bytes/Tar"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import { Metadata } from "@effectmq/metadata/Metadata"
import { type BackupContents, backupFormat, backupNames } from "@effectmq/schemas/admin/Backup"
import { keyNamed, keyNames, type Resolved } from "@effectmq/schemas/config/Settings"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import { type BackupFile, fileOfBytes } from "@effectmq/storage/EngineBackup"
import { Keyring } from "@effectmq/storage/Keyring"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { StorageError } from "@effectmq/storage/StorageError"
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as HttpServerResponse from "@effect/platform/HttpServerResponse"
import { checkStillIn } from "./EventsResource.js"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { stringify } from "yaml"
import { processFolder } from "./ProcessLayout.js"
import { configuredNow, ServerSettings } from "./ServerSettings.js"
import { version } from "@effectmq/schemas/Version"
import { AdminError, audited, ofMetadata, query } from "./AdminRequest.js"
import { recordBackup } from "./internal/lastBackup.js"
import { processBackups } from "./ProcessBackups.js"
import { BackupQuery } from "./Queries.js"

const readBytes = 256 * 1024

/** Somebody who takes nothing for so long gets no more: the node keeps files for them that it needs no more. */
const idleMsMax = 120_000

/** The most problems that one process lists. The last entry then says how many more there are. */
const problemsMax = 100

const refused = (error: StorageError) =>
  new AdminError({ status: error.reason === "locked" ? 409 : 507, error: "NoBackup", message: error.message })

/** What people have set on this node. A secret stays where it is. */
export const settingsText = ({ settings, sources }: Resolved): string => {
  const given = keyNames.filter((name) => sources[name].kind !== "default" && name !== "data.dir")
  const isSecret = (name: string) => keyNamed(name)?.secret === true
  const values = Object.fromEntries(given.filter((name) => !isSecret(name)).map((name) => [name, settings[name]]))
  const secrets = given.filter(isSecret).map((name) => `# ${name} was set. It is a secret and not part of the backup.\n`)
  return `${secrets.join("")}${stringify(values)}`
}

/** The files one after the other, and what was in them at the end. `whenComplete` runs after them if no data was missing. */
const archive = (
  files: Stream.Stream<BackupFile, StorageError>,
  about: Omit<BackupContents, "files">,
  { folder = "", whenComplete = Effect.void }: { readonly folder?: string; readonly whenComplete?: Effect.Effect<void> }
): Stream.Stream<Uint8Array, StorageError> => {
  const listed: Array<BackupContents["files"][number]> = []
  const problems = [...(about.problems ?? [])]
  const contentOf = (file: BackupFile) => {
    let sum = 0
    return Stream.unfoldEffect(0, (position) => {
      if (position < file.sizeBytes) {
        return Effect.map(file.read(position, readBytes), (bytes) => {
          sum = crc32c(bytes, 0, bytes.length, sum)
          return [bytes, position + bytes.length] as const
        }).pipe(Effect.asSome)
      }
      listed.push({ path: file.path, bytes: file.sizeBytes, crc32c: sum })
      const damage = file.damage?.()
      if (damage !== undefined) problems.push(damage)
      return Effect.succeedNone
    })
  }
  const entry = (file: BackupFile) =>
    Stream.make(tarHeader({ ...file, path: folder + file.path }, about.madeAtMs)).pipe(
      Stream.concat(contentOf(file)),
      Stream.concat(Stream.make(tarPadding(file.sizeBytes)))
    )
  const contents = Stream.suspend(() => {
    if (problems.length > problemsMax) problems.push(`and ${problems.splice(problemsMax - 1).length} more files are damaged`)
    const all = { ...about, problems: problems.length === 0 ? undefined : problems, files: listed }
    const last = entry(fileOfBytes(backupNames.contents, Buffer.from(JSON.stringify(all, undefined, 2))))
    const warning = Effect.annotateLogs(Effect.logError("a backup is incomplete"), { problem: problems[0] })
    return problems.length === 0
      ? Stream.concat(last, Stream.execute(whenComplete))
      : Stream.concat(Stream.execute(warning), last)
  })
  return files.pipe(Stream.flatMap(entry), Stream.concat(contents))
}

/** No faster than so many bytes a second. */
const paced = (bytesPerSecond: number) => {
  const startMs = performance.now()
  let sent = 0
  return (bytes: Uint8Array) => {
    sent += bytes.length
    const aheadMs = (1000 * sent) / bytesPerSecond - (performance.now() - startMs)
    return aheadMs > 10 ? Effect.as(Effect.sleep(aheadMs), bytes) : Effect.succeed(bytes)
  }
}

/** Closes the scope when nothing has been taken for long; the answer is to be called with each piece that is. */
const closesWhenIdle = (scope: Scope.CloseableScope) => {
  const close = () => Effect.runFork(Scope.close(scope, Exit.void))
  let timer = setTimeout(close, idleMsMax)
  const stop = Effect.sync(() => clearTimeout(timer))
  return Effect.as(Scope.addFinalizer(scope, stop), () => {
    clearTimeout(timer)
    timer = setTimeout(close, idleMsMax)
  })
}

/** A node alone has no replicas. */
const incompleteGroups = Effect.flatMap(ClusterContext, ({ groups }) => groups?.incomplete ?? Effect.succeed([]))

/** The files of all engines of this process, as of now, and what is known to be missing from them. */
const engineFiles = Effect.gen(function* () {
  const incompleteBefore = yield* incompleteGroups
  const engines = (yield* ShardEngines).all.flatMap(({ backup, list, name }) =>
    backup === undefined ? [] : [{ backup, list, name }]
  )
  const shardNames = Effect.forEach(engines, ({ list }) => Effect.map(list, (ids) => new Set(ids.map(shardIdToString))))
  const before = yield* shardNames
  const copies = yield* Effect.forEach(engines, ({ backup, name }) => {
    const folder = name === "file" ? backupNames.shards : `${name}/`
    return Effect.map(
      backup,
      Stream.map((file) => ({ ...file, path: folder + file.path }))
    )
  })
  // Engines are copied one after the other: a shard that has changed its engine in between may be in neither copy.
  const after = yield* shardNames
  const left = before.flatMap((names, at) => [...names].filter((name) => after[at]?.has(name) !== true))
  const moved = left.find((name) => after.some((names) => names.has(name)))
  if (moved !== undefined) {
    return yield* Effect.fail(
      new StorageError({ reason: "locked", message: `${moved} has just moved to another engine: try again` })
    )
  }
  // After the copies: a rotation may have added a key meanwhile.
  const keys = Option.getOrUndefined(yield* Effect.serviceOption(Keyring))?.files() ?? []
  const incomplete = [...new Set([...incompleteBefore, ...(yield* incompleteGroups)])]
  return {
    files: Stream.concat(Stream.flatten(Stream.fromIterable(copies)), Stream.fromIterable(keys)),
    problems:
      incomplete.length === 0 ? [] : [`the node had not finished copying its replicas of shard group ${incomplete.join(", ")}`]
  }
}).pipe(Effect.mapError(refused))

const aboutNow = Effect.gen(function* () {
  const nodeId = (yield* ServerSettings).live.current["node.id"]
  return { format: backupFormat, version, nodeId, madeAtMs: yield* Clock.currentTimeMillis }
})

/** The first process sets the pace, and hangs up if its own reader is idle. */
const ofProcess = (index: number) =>
  Effect.zipWith(engineFiles, aboutNow, ({ files, problems }, about) =>
    archive(files, { ...about, problems }, { folder: `${processFolder(index)}/` })
  )

const ofNode = (scope: Scope.CloseableScope, bytesPerSecond: number) =>
  Effect.gen(function* () {
    const [{ files: shards, problems }, others] = yield* Effect.all([engineFiles, processBackups])
    const pieces = yield* Effect.mapError(Stream.runCollect((yield* ClusterControl).exportSnapshot), ofMetadata)
    const rest = Stream.make(
      fileOfBytes(backupNames.metadata, Buffer.concat([...pieces])),
      fileOfBytes(backupNames.settings, Buffer.from(settingsText(configuredNow(yield* ServerSettings))))
    )
    const clusterId = (yield* Metadata).image().cluster?.clusterId
    const about = { ...(yield* aboutNow), clusterId, processes: others.length + 1, problems }
    yield* audited("", "backup", `node ${about.nodeId}`)
    const record = recordBackup((yield* ServerSettings).atStart.settings["data.dir"], about.madeAtMs)
    const whenComplete = Effect.suspend(() => (others.areSound() ? record : Effect.void))
    const taken = yield* closesWhenIdle(scope)
    return Stream.flatten(Stream.fromIterable(others)).pipe(
      Stream.concat(archive(Stream.concat(shards, rest), about, { whenComplete })),
      Stream.concat(Stream.make(tarEnd)),
      Stream.tap(() => Effect.sync(taken)),
      Stream.mapEffect(paced(bytesPerSecond))
    )
  })

const backup = Effect.gen(function* () {
  const { bytesPerSecond, process } = yield* query(BackupQuery)
  // It ends with the request at the latest: the stream never starts for HEAD, or for a caller who has gone.
  const scope = yield* Effect.acquireRelease(Scope.make(), Scope.close)
  const begin: ReturnType<typeof ofNode> = process === undefined ? ofNode(scope, bytesPerSecond) : ofProcess(process)
  const content = yield* Effect.onError(Scope.extend(begin, scope), () => Scope.close(scope, Exit.void))
  // The status is sent by then: the reader only sees that the archive ends early.
  const check = yield* checkStillIn
  const logged = Stream.tapError(
    Stream.tap(content, () => check),
    ({ message }) => Effect.annotateLogs(Effect.logError("a backup failed"), { problem: message })
  )
  return HttpServerResponse.stream(Stream.ensuring(logged, Scope.close(scope, Exit.void)), { contentType: "application/x-tar" })
})

export const router = HttpRouter.empty.pipe(HttpRouter.get("/backup", backup))
