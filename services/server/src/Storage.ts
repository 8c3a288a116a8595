/**
 * The storage engines of a node: memory and file always, each other one where it is used.
 *
 * An engine that is added gets an entry in `others`. What is heavy of it is loaded when it is opened.
 */
import { join } from "node:path"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as FileEngine from "@effectmq/storage/FileEngine"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Encryption from "./Encryption.js"
import * as HdfsStorage from "./HdfsStorage.js"
import * as Machine from "./Machine.js"
import * as S3Storage from "./S3Storage.js"
import type { SharedStores } from "@effectmq/cluster/SharedStores"
import { withTier } from "./StorageTier.js"

type EngineLayer = Layer.Layer<ShardEngine, StorageError>

const encrypted = (live: Live<Settings>, engine: EngineLayer | undefined) => engine && Encryption.engine(live.current, engine)

const others = (live: Live<Settings>, shared: SharedStores): ReadonlyArray<EngineLayer> =>
  [
    encrypted(
      live,
      RocksEngine.layerOnDemand(
        live.map((now) => ({ directory: join(now["data.dir"], "rocksdb"), syncIntervalMs: now["storage.wal.syncIntervalMs"] }))
      )
    ),
    shared.add(encrypted(live, S3Storage.layer(live.current, shared))),
    shared.add(encrypted(live, HdfsStorage.layer(live.current, shared)))
  ].filter((engine) => engine !== undefined)

const file = (live: Live<Settings>): Layer.Layer<ShardEngine, StorageError> =>
  FileEngine.layerDisk(
    live.map((now) => ({
      directory: join(now["data.dir"], "shards"),
      syncIntervalMs: now["storage.wal.syncIntervalMs"],
      segmentBytes: now["storage.segmentBytes"]
    }))
  ).pipe(Layer.provide(Machine.disk))

/** Engines of the user's own. They are encrypted like the others. */
export class ExtraEngines extends Context.Reference<ExtraEngines>()("@effectmq/server/ExtraEngines", {
  defaultValue: (): ReadonlyArray<EngineLayer> => []
}) {}

export const layer = (live: Live<Settings>, shared: SharedStores) =>
  Layer.unwrapEffect(
    Effect.map(ExtraEngines, (extra) =>
      ShardEngines.layer({
        memory: live.map((now) => ({ bytesMax: now["storage.memory.bytesMax"] })),
        others: [
          Encryption.engine(live.current, withTier(file(live), live.current)),
          ...others(live, shared),
          ...extra.map((engine) => Encryption.engine(live.current, engine))
        ]
      })
    )
  )
