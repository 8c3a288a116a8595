/**
 * Backups in a folder of an S3 bucket or an Azure container. Each has the archives of one or more nodes, and is named after the time at which it began.
 *
 * | object | content |
 * | --- | --- |
 * | `NAME/archive-K/NNNNNN` | the tar archive of the K-th node (`schemas/src/admin/Backup`), in parts |
 * | `NAME/metadata.snapshot` | the metadata of the last node, with which all nodes are restored |
 * | `NAME/manifest.json` | `Manifest`. It is written last and deleted first, so a backup that has it is complete |
 */
import { basename } from "node:path"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { TarReader } from "@effectmq/bytes/Tar"
import { BackupContents, backupNames } from "@effectmq/schemas/admin/Backup"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { keyProblem, type ObjectInfo, ObjectStore, type ObjectStoreService } from "@effectmq/storage/ObjectStore"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schema from "effect/Schema"
import type { Scope } from "effect/Scope"
import * as Stream from "effect/Stream"
import * as S3Storage from "../storage/S3Storage.js"

export class S3BackupError extends Data.TaggedError("S3BackupError")<{ readonly message: string }> {}

const manifestFormat = 1
const partBytes = 8 * 1024 * 1024
/** An incomplete backup that has not grown for so long was abandoned. */
const abandonedMs = 24 * 3600 * 1000

const Manifest = Schema.Struct({
  format: Schema.Int,
  archives: Schema.Array(Schema.Struct({ nodeId: Schema.Int, parts: Schema.Int, bytes: Schema.Int })),
  metadataCrc32c: Schema.Int,
  /** Of the last node. */
  clusterId: Schema.optional(Schema.String),
  /** True if a node has reported damaged or missing data, or may lack the latest writes. */
  lacksData: Schema.optional(Schema.Boolean)
})
export type Manifest = typeof Manifest.Type

const isBackupName = (name: string): boolean => /^\d{4}-\d\d-\d\dT\d{6}\.\d{3}Z$/.test(name)
const isOwnKey = (rest: string): boolean => /^(manifest\.json|metadata\.snapshot|archive-\d+\/\d+)$/.test(rest)
const manifestKey = (name: string) => `${name}/manifest.json`
const metadataKey = (name: string) => `${name}/${backupNames.metadata}`
const partKey = (name: string, archive: number, part: number) =>
  `${name}/archive-${archive + 1}/${String(part + 1).padStart(6, "0")}`

const failed = (message: string) => new S3BackupError({ message })
const asOwn = Effect.mapError(({ message }: { readonly message: string }) => failed(message))

interface Candidate {
  readonly name: string
  readonly lacksData: boolean
  readonly storedAtMs: number
}

/** The names of the backups that exceed `count`, together with a new one. `newestFirst` does not contain the new one. */
const surplusOf = (newestFirst: ReadonlyArray<Candidate>, count: number, newLacksData: boolean): ReadonlySet<string> => {
  const surplus = new Set<string>()
  let kept = newLacksData ? 0 : 1
  let keptLacking = 1 - kept
  for (const { lacksData, name } of newestFirst) {
    if (kept >= count || (lacksData && keptLacking >= count)) surplus.add(name)
    else if (lacksData) keptLacking++
    else kept++
  }
  return surplus
}

export class S3Backups {
  constructor(private readonly store: ObjectStoreService) {}

  /** The names of the complete backups, the oldest first. */
  names(): Effect.Effect<ReadonlyArray<string>, S3BackupError> {
    return Effect.map(this.objectsByName(), (all) => [...all].filter(isComplete).map(([name]) => name))
  }

  manifest(name: string): Effect.Effect<Manifest, S3BackupError> {
    return this.store.get(manifestKey(name)).pipe(
      Effect.mapError(({ message, reason }) => failed(reason === "absent" ? `there is no complete backup ${name}` : message)),
      Effect.flatMap(({ bytes }) =>
        Effect.mapError(Schema.decodeUnknownEffect(Schema.fromJsonString(Manifest))(bytes.toString()), () =>
          failed(`the manifest of the backup ${name} is damaged`)
        )
      ),
      Effect.filterOrFail(
        ({ format }) => format <= manifestFormat,
        () => failed(`${name} is a backup of a newer release: restore it with that`)
      )
    )
  }

  /** Reads all archives concurrently, because their nodes are captured together. A backup that fails removes its objects. */
  upload<E>(archives: ReadonlyArray<Stream.Stream<Uint8Array, E>>): Effect.Effect<
    {
      readonly name: string
      readonly manifest: Manifest
      readonly problems: ReadonlyArray<string>
    },
    S3BackupError | E
  > {
    const written: Array<string> = []
    const put = (key: string, bytes: Uint8Array) =>
      Effect.suspend(() => {
        written.push(key)
        return asOwn(this.store.put(key, bytes))
      })
    return Effect.gen(function* () {
      const name = new Date(yield* Clock.currentTimeMillis).toISOString().replaceAll(":", "")
      const listed: Array<Manifest["archives"][number]> = []
      const problems: Array<string> = []
      let metadata: Uint8Array = Buffer.alloc(0)
      let clusterId: string | undefined
      let lacksData = false
      const uploads = yield* Effect.forEach(
        archives,
        (archive, at) => uploadArchive(archive, (part, bytes) => put(partKey(name, at, part), bytes)),
        { concurrency: "unbounded" }
      )
      for (const {
        clusterId: clusterOfNode,
        metadata: newest,
        problems: found,
        warnings: _,
        isUnconfirmed,
        ...about
      } of uploads) {
        if (listed.some(({ nodeId }) => nodeId === about.nodeId))
          return yield* failed(`node ${about.nodeId} was read twice: give the address of each node, not that of a load balancer`)
        listed.push(about)
        problems.push(...found.map((problem) => `node ${about.nodeId}: ${problem}`))
        lacksData ||= found.length > 0 || isUnconfirmed === true
        metadata = newest
        clusterId = clusterOfNode
      }
      const gaps = uploads.at(-1)?.warnings ?? []
      problems.push(...gaps)
      lacksData ||= gaps.length > 0
      yield* put(metadataKey(name), metadata)
      const manifest = {
        format: manifestFormat,
        archives: listed,
        metadataCrc32c: crc32c(metadata, 0, metadata.length),
        clusterId,
        lacksData
      }
      yield* put(manifestKey(name), Buffer.from(JSON.stringify(manifest, undefined, 2)))
      return { name, manifest, problems }
    }).pipe(Effect.onError(() => Effect.ignore(this.remove(written))))
  }

  /**
   * Keeps `newName` and the newest other backups of its cluster, `count` in all, and no abandoned upload. Returns the names of the deleted
   * backups. Backups that lack data have a `count` of their own, so they never replace a sound one. Those of other clusters stay: a cluster
   * that was installed again is empty, and must not replace the backups of its predecessor.
   */
  prune(count: number, newName: string): Effect.Effect<ReadonlyArray<string>, S3BackupError> {
    return Effect.gen({ self: this }, function* () {
      const all = yield* this.objectsByName()
      // By the clock of the store.
      const nowMs = all.get(newName)?.at(-1)?.modifiedMs ?? 0
      const others = [...all].filter(([name]) => name !== newName)
      const own = yield* this.manifest(newName)
      const byName: Array<Candidate> = []
      for (const backup of others.filter(isComplete).toReversed()) {
        // If the manifest cannot be read, the backup may be that of another cluster.
        const manifest = yield* Effect.orElseSucceed(this.manifest(backup[0]), () => undefined)
        if (manifest === undefined || manifest.clusterId !== own.clusterId) continue
        const storedAtMs = backup[1].find(({ key }) => key === manifestKey(backup[0]))?.modifiedMs ?? 0
        byName.push({ name: backup[0], lacksData: manifest.lacksData === true, storedAtMs })
      }
      // A name comes from the clock of the machine that made the backup. A backup goes only if it is old by the store's clock too.
      const byStore = byName.toSorted((left, right) => right.storedAtMs - left.storedAtMs)
      const [oldByName, oldByStore] = [byName, byStore].map((order) => surplusOf(order, count, own.lacksData === true))
      const expired = others.filter(([name]) => oldByName?.has(name) && oldByStore?.has(name)).toReversed()
      const abandoned = others.filter(
        (one) => !isComplete(one) && one[1].every(({ modifiedMs }) => modifiedMs < nowMs - abandonedMs)
      )
      for (const [, objects] of [...expired, ...abandoned]) yield* this.remove(objects.map(({ key }) => key))
      return expired.map(([name]) => name)
    })
  }

  /** `index`: the archive's place in the manifest. */
  archive(name: string, index: number, parts: number): Stream.Stream<Uint8Array, S3BackupError> {
    const read = (part: number) => Effect.map(asOwn(this.store.get(partKey(name, index, part))), ({ bytes }) => bytes)
    return Stream.mapEffect(Stream.range(0, parts - 1, 1), read)
  }

  metadata(name: string, { metadataCrc32c }: Manifest): Effect.Effect<Uint8Array, S3BackupError> {
    return asOwn(this.store.get(metadataKey(name))).pipe(
      Effect.map(({ bytes }) => bytes),
      Effect.filterOrFail(
        (bytes) => crc32c(bytes, 0, bytes.length) === metadataCrc32c,
        () => failed(`${metadataKey(name)} is damaged: it differs from what was backed up`)
      )
    )
  }

  private remove(keys: ReadonlyArray<string>): Effect.Effect<void, S3BackupError> {
    const manifests = keys.filter((key) => key.endsWith("/manifest.json"))
    return asOwn(Effect.andThen(this.store.deleteMany(manifests), this.store.deleteMany(keys)))
  }

  /** Other objects in the folder are left out, so they are never deleted. */
  private objectsByName(): Effect.Effect<ReadonlyMap<string, ReadonlyArray<ObjectInfo>>, S3BackupError> {
    return Effect.gen({ self: this }, function* () {
      const all = new Map<string, Array<ObjectInfo>>()
      let after: string | undefined
      do {
        const page = yield* asOwn(this.store.list("", { after }))
        for (const object of page.objects) {
          const [name = "", ...rest] = object.key.split("/")
          if (!isBackupName(name) || !isOwnKey(rest.join("/"))) continue
          if (!all.has(name)) all.set(name, [])
          all.get(name)?.push(object)
        }
        after = page.next
      } while (after !== undefined)
      return all
    })
  }
}

const isComplete = ([name, objects]: readonly [string, ReadonlyArray<ObjectInfo>]): boolean =>
  objects.some(({ key }) => key === manifestKey(name))

/** Fails unless the archive ends with its list of files. */
const uploadArchive = <E>(
  archive: Stream.Stream<Uint8Array, E>,
  put: (part: number, bytes: Uint8Array) => Effect.Effect<unknown, S3BackupError>
) =>
  Effect.gen(function* () {
    const reader = new TarReader()
    const metadata: Array<Uint8Array> = []
    /** Each process of the node has a list of files. The last is that of the node itself. */
    const contentsByPath = new Map<string, Array<Uint8Array>>()
    const sent = { parts: 0, bytes: 0 }
    let [path, isOver, pendingBytes] = ["", false, 0]
    const pending: Array<Uint8Array> = []
    const flush = Effect.suspend(() => {
      sent.bytes += pendingBytes
      pendingBytes = 0
      return put(sent.parts++, Buffer.concat(pending.splice(0)))
    })
    const take = (chunk: Uint8Array) => {
      for (const part of reader.push(chunk)) {
        if (part.kind === "file") path = part.entry.path
        else if (part.kind === "end") isOver = true
        else if (path === backupNames.metadata) metadata.push(part.bytes)
        else if (basename(path) === backupNames.contents)
          contentsByPath.set(path, [...(contentsByPath.get(path) ?? []), part.bytes])
      }
      pending.push(chunk)
      pendingBytes += chunk.length
      return pendingBytes >= partBytes
    }
    yield* Stream.runForEach(archive, (chunk) =>
      Effect.when(flush, Effect.try({ try: () => take(chunk), catch: (error) => failed((error as Error).message) }))
    )
    const cutOff = () => failed("backup failed: the broker stopped sending, see its log")
    if (!isOver || path !== backupNames.contents) return yield* cutOff()
    if (pendingBytes > 0) yield* flush
    const decode = (parts: ReadonlyArray<Uint8Array> = []) =>
      Effect.mapError(Schema.decodeUnknownEffect(Schema.fromJsonString(BackupContents))(Buffer.concat(parts).toString()), cutOff)
    const { clusterId, isUnconfirmed, nodeId, warnings } = yield* decode(contentsByPath.get(backupNames.contents))
    const problems = (yield* Effect.forEach(contentsByPath.values(), (parts) => decode(parts))).flatMap(
      (one) => one.problems ?? []
    )
    return { clusterId, nodeId, problems, warnings, isUnconfirmed, ...sent, metadata: Buffer.concat(metadata) }
  })

export interface BackupFolder {
  readonly backups: S3Backups
  /** The URL of the folder. */
  readonly url: string
  /** Set if the URL named one backup of the folder. */
  readonly name: string | undefined
}

const placeOf = (isAzure: boolean, bucket: string): Partial<Settings> =>
  isAzure
    ? { "storage.azure.container": bucket, "storage.azure.prefix": undefined, "storage.s3.bucket": undefined }
    : { "storage.s3.bucket": bucket, "storage.s3.prefix": undefined, "storage.azure.container": undefined }

/**
 * `url` is `s3://BUCKET/FOLDER` or `az://CONTAINER/FOLDER`, perhaps followed by `/NAME`. The endpoint and the credentials are those of the
 * settings `storage.s3` or `storage.azure`.
 */
export const open = (settings: Settings, url: string): Effect.Effect<BackupFolder, S3BackupError, Scope> =>
  Effect.gen(function* () {
    const isAzure = url.startsWith("az://")
    const [scheme, holder, server, keys] = isAzure
      ? ["az://", "CONTAINER", "Azure account", "azure"]
      : ["s3://", "BUCKET", "S3 server", "s3"]
    const [bucket = "", ...parts] = url.slice(scheme.length).replace(/\/$/, "").split("/")
    const name = isBackupName(parts.at(-1) ?? "") ? parts.pop() : undefined
    const folder = parts.join("/")
    if (!/^[a-z0-9][a-z0-9.-]*$/.test(bucket) || folder === "" || keyProblem(folder) !== undefined)
      return yield* failed(`${url}: expected ${scheme}${holder}/FOLDER, where the folder has parts of A-Za-z0-9._=-`)
    const layer = S3Storage.store({ ...settings, ...placeOf(isAzure, bucket) }, folder)
    if (layer === undefined)
      return yield* failed(`the address of the ${server} is missing: add --set storage.${keys}.endpoint=URL`)
    const store = Context.get(yield* asOwn(Layer.build(layer)), ObjectStore)
    return { backups: new S3Backups(store), url: `${scheme}${bucket}/${folder}`, name }
  })
