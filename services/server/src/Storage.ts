/**
 * The storage engines of a node: memory and file always, each other one where it is used.
 *
 * An engine that is added gets an entry in `others`. What is heavy of it is loaded when it is opened.
 */
import { join } from "node:path"
import { type Live, liveOf } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { damagedFolder, setAside } from "@effectmq/storage/DamagedFiles"
import { Disk } from "@effectmq/storage/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { StorageError } from "@effectmq/storage/StorageError"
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

export const shardsDirectory = (settings: Settings): string => join(settings["data.dir"], "shards")

/** The witnesses are in a folder of their own, so that they outlast the loss or replacement of the files that they vouch for. */
export const witnessPath = (settings: Settings, store: "shards" | "rocksdb" | "metadata" | "generations" | "tier"): string =>
  join(settings["data.dir"], "witness", store)

const encrypted = (live: Live<Settings>, engine: EngineLayer | undefined) => engine && Encryption.engine(live.current, engine)

const rocksdb = (live: Live<Settings>): EngineLayer =>
  RocksEngine.layerOnDemand(
    live.map((now) => ({
      directory: join(now["data.dir"], "rocksdb"),
      witnessPath: witnessPath(now, "rocksdb"),
      syncIntervalMs: now["storage.wal.syncIntervalMs"]
    }))
  )

const others = (live: Live<Settings>, shared: SharedStores): ReadonlyArray<EngineLayer> =>
  [
    encrypted(live, rocksdb(live)),
    shared.add(encrypted(live, S3Storage.layer(live.current, shared))),
    shared.add(encrypted(live, HdfsStorage.layer(live.current, shared)))
  ].filter((engine) => engine !== undefined)

const file = (live: Live<Settings>, toleratesDamagedSegments: boolean): EngineLayer =>
  FileEngine.layerDisk(
    live.map((now) => ({
      directory: shardsDirectory(now),
      witnessPath: witnessPath(now, "shards"),
      toleratesDamagedSegments,
      scrubBytesPerSecond: now["storage.scrub.bytesPerSecond"],
      scrubIntervalMs: now["storage.scrub.intervalSeconds"] * 1000,
      syncIntervalMs: now["storage.wal.syncIntervalMs"],
      segmentBytes: now["storage.segmentBytes"]
    }))
  ).pipe(Layer.provide(Machine.disk))

/** Opens and closes the local engines of a stopped node, and so fails for all damage that its start would find. */
export const checkEngines = (settings: Settings): Effect.Effect<void, StorageError> =>
  Effect.forEach([file(liveOf(settings), false), rocksdb(liveOf(settings))], (engine) => Effect.scoped(Layer.build(engine)), {
    discard: true
  })

const setAsideFiles = (settings: Settings, { message: reason }: StorageError) =>
  Effect.gen(function* () {
    const disk = yield* Disk
    const directory = shardsDirectory(settings)
    yield* Effect.tryPromise({
      try: () => setAside(disk, { directory, witnessPath: witnessPath(settings, "shards"), reason }),
      catch: (cause) =>
        cause instanceof StorageError ? cause : new StorageError({ reason: "io", message: `${reason}; ${cause}`, cause })
    })
    yield* Effect.logWarning(`this node copies all its replicas again; any damaged files are now in ${damagedFolder(directory)}`)
  }).pipe(Effect.uninterruptible, Layer.effectDiscard, Layer.provide(Machine.disk))

/** Damaged segments are repaired in place. After any other damage the node cannot know what it has acknowledged, so it starts empty. */
const fileWithTier = (live: Live<Settings>, isReplicated: boolean): EngineLayer => {
  const engine = () =>
    withTier(file(live, isReplicated), live.current, shardsDirectory(live.current), witnessPath(live.current, "tier"))
  return Layer.catchAll(engine(), (error) =>
    isReplicated && error.reason === "corrupt" ? Layer.provide(engine(), setAsideFiles(live.current, error)) : Layer.fail(error)
  )
}

/** Engines of the user's own. They are encrypted like the others. */
export class ExtraEngines extends Context.Reference<ExtraEngines>()("@effectmq/server/ExtraEngines", {
  defaultValue: (): ReadonlyArray<EngineLayer> => []
}) {}

/** `isReplicated`: other nodes have all that this node stores, so damage to the file engine does not stop the start. */
export const layer = (
  live: Live<Settings>,
  shared: SharedStores,
  { isReplicated = false } = {}
): Layer.Layer<ShardEngines.ShardEngines, StorageError> =>
  Layer.unwrapEffect(
    Effect.map(ExtraEngines, (extra) =>
      ShardEngines.layer({
        memory: live.map((now) => ({ bytesMax: now["storage.memory.bytesMax"] })),
        others: [
          Encryption.engine(live.current, fileWithTier(live, isReplicated)),
          ...others(live, shared),
          ...extra.map((engine) => Encryption.engine(live.current, engine))
        ]
      })
    )
  )
