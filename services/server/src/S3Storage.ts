/**
 * S3 as the settings say: the engine s3, and a store for others. Its client is loaded only where a bucket is set.
 */
import { join } from "node:path"
import process from "node:process"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { Sharing } from "@effectmq/storage/ObjectEngine"
import type { ObjectStore, ObjectStoreError } from "@effectmq/storage/ObjectStore"
import type { S3Credentials } from "@effectmq/storage/S3Credentials"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Machine from "./Machine.js"

type Environment = Readonly<Record<string, string | undefined>>

/** EKS sets these variables for a service account that has a role. */
const webIdentityOf = (settings: Settings, environment: Environment): S3Credentials | undefined => {
  const { AWS_ROLE_ARN: roleArn, AWS_ROLE_SESSION_NAME: sessionName, AWS_WEB_IDENTITY_TOKEN_FILE: tokenPath } = environment
  if (!roleArn || !tokenPath) return undefined
  const region = environment["AWS_REGION"] || settings["storage.s3.region"]
  const url = environment["AWS_ENDPOINT_URL_STS"] || `https://sts.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`
  return { source: "web-identity", url, tokenPath, roleArn, sessionName: sessionName || undefined }
}

/** ECS sets the relative address for a task that has a role, and EKS Pod Identity sets the full one. */
const containerOf = (environment: Environment): S3Credentials | undefined => {
  const { AWS_CONTAINER_CREDENTIALS_FULL_URI: full, AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: relative } = environment
  const { AWS_CONTAINER_AUTHORIZATION_TOKEN: token, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenPath } = environment
  const url = relative ? `http://169.254.170.2/${relative.replace(/^\//, "")}` : full
  return url ? { source: "container", url, token: token || undefined, tokenPath: tokenPath || undefined } : undefined
}

/** The first of these that is there: keys in the settings, a file, the service of the machine, the variables of AWS's tools. */
export const credentialsOf = (settings: Settings, environment: Environment): S3Credentials | undefined => {
  const accessKeyId = settings["storage.s3.accessKeyId"]
  const secretAccessKey = settings["storage.s3.secretAccessKey"]
  if (accessKeyId !== undefined && secretAccessKey !== undefined) return { source: "keys", accessKeyId, secretAccessKey }
  const path = settings["storage.s3.credentialsFile"]
  if (path !== undefined) return { source: "file", path, profile: settings["storage.s3.credentialsProfile"] }
  const url = settings["storage.s3.instanceUrl"]
  if (url !== undefined) return { source: "instance", url }
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret, AWS_SESSION_TOKEN: sessionToken } = environment
  return !id || !secret
    ? (webIdentityOf(settings, environment) ?? containerOf(environment))
    : { source: "keys", accessKeyId: id, secretAccessKey: secret, sessionToken }
}

const refused = (error: ObjectStoreError): StorageError =>
  definiteError({ reason: "io", message: `the S3 bucket cannot be used: ${error.message}`, cause: error })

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
    return Layer.fail(definiteError({ reason: "unsupported", message }))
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
  return Layer.unwrapEffect(
    Effect.map(
      Effect.promise(() => import("@effectmq/storage/S3ObjectStore")),
      (adapter) => adapter.layer(options)
    )
  ).pipe(Layer.mapError(refused))
}

/** A folder of the bucket; undefined where no bucket is set. */
export const store = (
  settings: Settings,
  folder: string,
  environment: Environment = process.env
): Layer.Layer<ObjectStore, StorageError> | undefined => {
  const remote = remoteStore(settings, folder, environment)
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
