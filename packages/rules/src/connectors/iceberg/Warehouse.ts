/**
 * The folder or bucket of an Iceberg connector, with files named by their URIs. A catalog cannot direct the connector to any other place,
 * unless the target in S3 names no bucket.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { FolderFiles } from "@effectmq/storage/disk/FolderFiles"
import { keyProblem, type ObjectStoreError } from "@effectmq/storage/ObjectStore"
import type { S3ObjectStoreOptions } from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import { attempt, Outage } from "../../Connector.js"
import { asOutage, type Bucket, credentialsFor, openBucket, type S3Target } from "../openBucket.js"
import type { Catalog } from "./RestCatalog.js"
import { type BucketAccess, VendedCredentials } from "./VendedCredentials.js"

export interface Warehouse {
  /** A URI without a slash at its end. It is undefined if the catalog chooses the location. */
  readonly root: string | undefined
  write(uri: string, bytes: Buffer): Effect.Effect<unknown, Outage>
  read(uri: string): Effect.Effect<Buffer, Outage>
  /** The files must be in one folder. */
  remove(uris: ReadonlyArray<string>): Effect.Effect<unknown, Outage>
}

/** Hadoop spells these schemes in other ways. */
const normalized = (uri: string): string => uri.replace(/^(file:)?\/+/, "file:///").replace(/^s3[an]:/, "s3:")

const keyIn = (root: string, uri: string): Effect.Effect<string, Outage> => {
  const path = normalized(uri)
  if (!path.startsWith(`${root}/`)) return Effect.fail(new Outage(`the table's files at ${uri} are not below the target ${root}`))
  const key = path.slice(root.length + 1)
  const problem = keyProblem(key)
  return problem === undefined
    ? Effect.succeed(key)
    : Effect.fail(new Outage(`the table's file ${uri} cannot be used: ${problem}`))
}

/** `C:\tables` becomes `/C:/tables`. */
const withSlashes = (folder: string): string => (/^[a-z]:/i.test(folder) ? `/${folder.replaceAll("\\", "/")}` : folder)

export const inFolder = (folder: string): Warehouse => {
  const [root, files] = [normalized(withSlashes(folder)).replace(/\/+$/, ""), new FolderFiles(folder)]
  const at = <A>(uri: string, act: (key: string) => Promise<A>) =>
    Effect.flatMap(keyIn(root, uri), (key) => attempt(() => act(key)))
  return {
    root,
    write: (uri, bytes) => at(uri, (key) => files.create(key, bytes)),
    read: (uri) => at(uri, (key) => files.read(key)),
    remove: (uris) => Effect.forEach(uris, (uri) => at(uri, (key) => files.remove(key)))
  }
}

const clientsMax = 8

/** Keeps a client for each bucket and set of credentials. Beyond the limit, the oldest is closed. */
const bucketClients = Effect.map(Effect.scope, (parent) => {
  const clientsByOptions = new Map<string, { readonly bucket: Bucket; readonly scope: Scope.Closeable }>()
  const oneAtATime = inTurns(1)
  return (options: S3ObjectStoreOptions) =>
    Effect.gen(function* () {
      const key = JSON.stringify(options)
      const known = clientsByOptions.get(key)
      if (known !== undefined) return known.bucket
      const scope = yield* Scope.fork(parent, "sequential")
      const bucket = yield* Effect.onError(Scope.provide(openBucket(options), scope), () => Scope.close(scope, Exit.void))
      const [[oldestKey, oldest]] = clientsByOptions.set(key, { bucket, scope })
      if (clientsByOptions.size > clientsMax && clientsByOptions.delete(oldestKey)) yield* Scope.close(oldest.scope, Exit.void)
      return bucket
    }).pipe(oneAtATime)
})

const atAws = /^(https:\/\/s3\.)[\w-]+(\.amazonaws\.com)/

const clientOptionsOf = (s3: S3Target, bucket: string, access: BucketAccess): S3ObjectStoreOptions => {
  const { credentials, region } = access
  const endpoint = access.endpoint ?? (region === undefined ? s3.endpoint : s3.endpoint.replace(atAws, `$1${region}$2`))
  // A bucket that a catalog of AWS has chosen is addressed as AWS's own clients do it.
  const { isPathStyle = s3.bucket !== "" || bucket.includes(".") || !atAws.test(endpoint) } = access
  return { endpoint, region: region ?? s3.region, bucket, credentials, isPathStyle }
}

const inS3 = (settings: Settings, s3: S3Target, vended: VendedCredentials | undefined) =>
  Effect.gen(function* () {
    const root = s3.bucket === "" ? undefined : ["s3:/", s3.bucket, ...(s3.prefix?.split("/").filter(Boolean) ?? [])].join("/")
    const own = { credentials: yield* credentialsFor(settings, s3) }
    const clientFor = yield* bucketClients
    const placeOf = (uri: string) =>
      Effect.map(keyIn(root ?? "s3:/", uri), () => {
        const [bucket, ...key] = normalized(uri).split("/").slice(2)
        return { bucket, key: key.join("/") }
      })
    const at = <A>(uri: string, act: (bucket: Bucket, key: string) => Effect.Effect<A, ObjectStoreError>) =>
      Effect.gen(function* () {
        const { bucket, key } = yield* placeOf(uri)
        const client = yield* clientFor(clientOptionsOf(s3, bucket, vended === undefined ? own : yield* vended.accessTo(uri)))
        return yield* asOutage(
          Effect.tapError(act(client, key), ({ reason }) => Effect.sync(() => reason === "refused" && vended?.forget()))
        )
      })
    const warehouse: Warehouse = {
      root,
      write: (uri, bytes) => at(uri, ({ upload }, key) => upload(key, bytes)),
      read: (uri) => at(uri, ({ store }, key) => Effect.map(store.get(key), ({ bytes }) => bytes)),
      remove: (uris) =>
        Effect.flatMap(Effect.forEach(uris, placeOf), (places) =>
          uris.length === 0 ? Effect.void : at(uris[0], ({ store }) => store.deleteMany(places.map(({ key }) => key)))
        )
    }
    return warehouse
  })

/** With `vendor`, the files are accessed only with the credentials that this catalog hands out. */
export const openWarehouse = (
  settings: Settings,
  { folder = "", s3 }: Pick<OptionsOf<"parquet">, "folder" | "s3">,
  vendor?: Pick<Catalog, "grants">
): Effect.Effect<Warehouse, Outage, Scope.Scope> =>
  s3 === undefined ? Effect.succeed(inFolder(folder)) : inS3(settings, s3, vendor && new VendedCredentials(vendor))
