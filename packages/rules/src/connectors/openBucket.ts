/**
 * The S3 bucket or the Azure container of a Parquet or Iceberg connector, with the connector's keys or the node's identity.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import {
  type AzureCredentials,
  nodeAzureCredentials,
  ownAzureCredentials
} from "@effectmq/storage/objectStores/azure/AzureCredentials"
import { nodeCredentials } from "@effectmq/storage/objectStores/s3/NodeIdentity"
import { ObjectStore, type ObjectStoreError } from "@effectmq/storage/ObjectStore"
import type { S3Credentials } from "@effectmq/storage/objectStores/s3/S3Credentials"
import type { S3ObjectStoreOptions } from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { attempt, Outage } from "../Connector.js"

export type S3Target = NonNullable<OptionsOf<"parquet">["s3"]>
type AzureTarget = NonNullable<OptionsOf<"parquet">["azure"]>

const onePutBytesMax = 4 * 1024 * 1024

export const nodeIdentity = (settings: Settings): Effect.Effect<S3Credentials, Outage> =>
  Effect.mapError(nodeCredentials(settings), (problem) => new Outage(problem))

/** Missing keys never fall back to the node's identity. */
export const credentialsFor = (settings: Settings, s3: S3Target): Effect.Effect<S3Credentials, Outage> => {
  const { accessKeyId, secretAccessKey, sessionToken } = s3
  return s3.usesNodeIdentity === true
    ? nodeIdentity(settings)
    : Effect.succeed({ source: "keys", accessKeyId, secretAccessKey, sessionToken })
}

export const asOutage = Effect.mapError(({ message }: ObjectStoreError) => new Outage(message))

const open = (layer: Layer.Layer<ObjectStore, ObjectStoreError>) =>
  Effect.map(asOutage(Layer.build(layer)), (context) => {
    const store = Context.get(context, ObjectStore)
    /** A large file is sent in parts, without the condition. */
    const upload = (key: string, bytes: Buffer, condition?: "absent") =>
      bytes.length <= onePutBytesMax
        ? store.put(key, bytes, condition)
        : store.putLarge(key, { sizeBytes: bytes.length, read: (start, end) => Effect.succeed(bytes.subarray(start, end)) })
    return { store, upload }
  })

export type Bucket = Effect.Success<ReturnType<typeof open>>

export const openBucket = (options: S3ObjectStoreOptions) =>
  Effect.flatMap(
    attempt(() => import("@effectmq/storage/objectStores/s3/S3ObjectStore")),
    ({ layer }) => open(layer({ ...options, attemptsMax: 2 }))
  )

export const azureCredentialsFor = (settings: Settings, azure: AzureTarget): Effect.Effect<AzureCredentials, Outage> => {
  const own = ownAzureCredentials(azure)
  return own === undefined
    ? Effect.mapError(nodeAzureCredentials(settings), (problem) => new Outage(problem))
    : Effect.succeed(own)
}

export const openContainer = (settings: Settings, azure: AzureTarget) =>
  Effect.gen(function* () {
    const { layer } = yield* attempt(() => import("@effectmq/storage/objectStores/azure/AzureObjectStore"))
    const credentials = yield* azureCredentialsFor(settings, azure)
    // A Parquet connector needs an order only among the files of one folder.
    return yield* open(layer({ ...azure, credentials, attemptsMax: 2, acceptsHierarchy: true }))
  })
