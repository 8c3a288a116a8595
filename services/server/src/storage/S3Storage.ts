/**
 * The engine s3, and a store for others, in the S3 bucket or the Azure container of the settings. A client is loaded only if one of them is set.
 */
import { join } from "node:path"
import process from "node:process"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { credentialsOf, type Environment } from "@effectmq/storage/objectStores/s3/NodeIdentity"
import type { Sharing } from "@effectmq/storage/ObjectEngine"
import type { ObjectStore, ObjectStoreError } from "@effectmq/storage/ObjectStore"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Machine from "../Machine.js"

export { credentialsOf }

const refused = (error: ObjectStoreError): StorageError =>
  definiteError({ reason: "io", message: `the S3 bucket cannot be used: ${error.message}`, cause: error })

const azureStore = (settings: Settings, folder: string): Layer.Layer<ObjectStore, StorageError> | undefined => {
  const [container, endpoint] = [settings["storage.azure.container"], settings["storage.azure.endpoint"]]
  if (container === undefined || endpoint === undefined) return undefined
  const prefix = `${settings["storage.azure.prefix"] ?? ""}/${folder}`
  const unusable = (reason: "io" | "unsupported", problem: string, cause?: unknown) =>
    definiteError({ reason, message: `the Azure container cannot be used: ${problem}`, cause })
  return Effect.gen(function* () {
    const { nodeAzureCredentials } = yield* Effect.promise(() => import("@effectmq/storage/objectStores/azure/AzureCredentials"))
    const adapter = yield* Effect.promise(() => import("@effectmq/storage/objectStores/azure/AzureObjectStore"))
    const credentials = yield* Effect.mapError(nodeAzureCredentials(settings), (problem) => unusable("unsupported", problem))
    const options = { endpoint, container, prefix, credentials, certificateAuthorityPath: settings["storage.s3.caFile"] }
    return Layer.catch(adapter.layer(options), (error) => Layer.effectContext(Effect.fail(unusable("io", error.message, error))))
  }).pipe(Layer.unwrap)
}

const remoteStore = (
  settings: Settings,
  folder: string,
  environment: Environment
): Layer.Layer<ObjectStore, StorageError> | undefined => {
  const bucket = settings["storage.s3.bucket"]
  const endpoint = settings["storage.s3.endpoint"]
  if (bucket === undefined || endpoint === undefined) return undefined
  const credentials = credentialsOf(settings, environment)
  if (credentials === undefined) {
    const message = `no credentials for the bucket ${bucket}: set storage.s3.accessKeyId and storage.s3.secretAccessKey, or storage.s3.credentialsFile`
    return Layer.effectContext(Effect.fail(definiteError({ reason: "unsupported", message })))
  }
  const above = settings["storage.s3.prefix"]?.split("/").filter((part) => part !== "") ?? []
  const options = {
    endpoint,
    region: settings["storage.s3.region"],
    bucket,
    prefix: [...above, folder].join("/"),
    isPathStyle: settings["storage.s3.pathStyle"],
    credentials,
    certificateAuthorityPath: settings["storage.s3.caFile"]
  }
  return Layer.unwrap(
    Effect.map(
      Effect.promise(() => import("@effectmq/storage/objectStores/s3/S3ObjectStore")),
      (adapter) => adapter.layer(options)
    )
  ).pipe(Layer.catch((error) => Layer.effectContext(Effect.fail(refused(error)))))
}

/** A folder of the bucket; undefined where no bucket is set. */
export const store = (
  settings: Settings,
  folder: string,
  environment: Environment = process.env
): Layer.Layer<ObjectStore, StorageError> | undefined => {
  const remote = azureStore(settings, folder) ?? remoteStore(settings, folder, environment)
  return remote && Machine.adapter(({ bucket }) => bucket?.store(folder) ?? remote)
}

/** undefined where no bucket is set. All nodes use one folder. */
export const layer = (settings: Settings, sharing: Sharing): Layer.Layer<ShardEngine, StorageError> | undefined => {
  const objects = store(settings, "topics")
  if (objects === undefined) return undefined
  const diskCacheBytes = settings["storage.s3.diskCacheBytes"]
  const directory = join(settings["data.dir"], "s3-cache")
  return Machine.adapter((machine) =>
    ShardEngines.lazy(async () => {
      const { layerStore } = await machine.load(() => import("@effectmq/storage/ObjectEngine"))
      return layerStore({
        name: "s3",
        sharing,
        gatherMs: settings["storage.s3.gatherMs"],
        cacheBytes: settings["storage.s3.memoryCacheBytes"],
        diskCache: { directory, bytesMax: diskCacheBytes },
        ...machine.bucket?.engineOptions
      }).pipe(Layer.provide([objects, machine.disk]))
    })
  )
}
