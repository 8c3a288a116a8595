/**
 * The folder or bucket of an Iceberg connector, with files named by their URIs. A catalog cannot direct the connector to any other place.
 */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { FolderFiles } from "@effectmq/storage/FolderFiles"
import { keyProblem, ObjectStore } from "@effectmq/storage/ObjectStore"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import { attempt, Outage } from "../../Connector.js"

export interface Warehouse {
  /** A URI without a slash at its end. */
  readonly root: string
  write(uri: string, bytes: Buffer): Effect.Effect<unknown, Outage>
  read(uri: string): Effect.Effect<Buffer, Outage>
  remove(uris: ReadonlyArray<string>): Effect.Effect<unknown, Outage>
}

const onePutBytesMax = 4 * 1024 * 1024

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

const inFolder = (folder: string): Warehouse => {
  const [root, files] = [normalized(folder).replace(/\/+$/, ""), new FolderFiles(folder)]
  const at = <A>(uri: string, act: (key: string) => Promise<A>) =>
    Effect.flatMap(keyIn(root, uri), (key) => attempt(() => act(key)))
  return {
    root,
    write: (uri, bytes) => at(uri, (key) => files.create(key, bytes)),
    read: (uri) => at(uri, (key) => files.read(key)),
    remove: (uris) => Effect.forEach(uris, (uri) => at(uri, (key) => files.remove(key)))
  }
}

const inBucket = ({ accessKeyId, secretAccessKey, ...place }: NonNullable<OptionsOf<"parquet">["s3"]>) =>
  Effect.gen(function* () {
    const { layer } = yield* attempt(() => import("@effectmq/storage/S3ObjectStore"))
    const credentials = { source: "keys", accessKeyId, secretAccessKey } as const
    const failed = Effect.mapError(
      ({ message }: { readonly message: string }) => new Outage(message.replaceAll(accessKeyId, "***"))
    )
    const store = Context.get(yield* failed(Layer.build(layer({ ...place, credentials, attemptsMax: 2 }))), ObjectStore)
    const root = ["s3:/", place.bucket, ...(place.prefix?.split("/").filter(Boolean) ?? [])].join("/")
    const put = (key: string, bytes: Buffer) =>
      bytes.length <= onePutBytesMax
        ? store.put(key, bytes)
        : store.putLarge(key, { sizeBytes: bytes.length, read: (start, end) => Effect.succeed(bytes.subarray(start, end)) })
    const warehouse: Warehouse = {
      root,
      write: (uri, bytes) => Effect.flatMap(keyIn(root, uri), (key) => failed(put(key, bytes))),
      read: (uri) => Effect.flatMap(keyIn(root, uri), (key) => failed(Effect.map(store.get(key), ({ bytes }) => bytes))),
      remove: (uris) =>
        Effect.flatMap(
          Effect.forEach(uris, (uri) => keyIn(root, uri)),
          (keys) => failed(store.deleteMany(keys))
        )
    }
    return warehouse
  })

export const openWarehouse = ({
  folder = "",
  s3
}: Pick<OptionsOf<"parquet">, "folder" | "s3">): Effect.Effect<Warehouse, Outage, Scope> =>
  s3 === undefined ? Effect.succeed(inFolder(folder)) : inBucket(s3)
