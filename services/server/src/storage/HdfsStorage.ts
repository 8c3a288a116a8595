/**
 * HDFS as the settings say: the engine hdfs, and a store for the tier. Its client is loaded only where an address is set.
 */
import { join } from "node:path"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { Sharing } from "@effectmq/storage/ObjectEngine"
import type { ObjectStore, ObjectStoreError } from "@effectmq/storage/ObjectStore"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

const refused = (error: ObjectStoreError | StorageError): StorageError =>
  error instanceof StorageError ? error : definiteError({ reason: "unsupported", message: error.message, cause: error })

/** A folder of HDFS; undefined where no address is set. */
export const store = (settings: Settings, folder: string): Layer.Layer<ObjectStore, StorageError> | undefined => {
  const url = settings["storage.hdfs.url"]
  if (url === undefined) return undefined
  const options = { url, user: settings["storage.hdfs.user"], folder: `${settings["storage.hdfs.folder"]}/${folder}` }
  return Layer.unwrap(
    Effect.map(
      Effect.promise(() => import("@effectmq/storage/objectStores/hdfs/HdfsObjectStore")),
      (adapter) => adapter.layer(options)
    )
  ).pipe(Layer.catch((error) => Layer.effectContext(Effect.fail(refused(error)))))
}

/** undefined where no address is set. All nodes use one folder. */
export const layer = (settings: Settings, sharing: Sharing): Layer.Layer<ShardEngine, StorageError> | undefined => {
  const objects = store(settings, "topics")
  if (objects === undefined) return undefined
  // No blocks are kept there, only the names of the shards: with them the node starts while HDFS is away.
  const diskCache = { directory: join(settings["data.dir"], "hdfs-cache"), bytesMax: 0 }
  return ShardEngines.lazy(async () => {
    const { layer } = await import("@effectmq/storage/ObjectEngine")
    return layer({ name: "hdfs", sharing, diskCache }).pipe(Layer.provide(objects))
  })
}
