/**
 * The storage engines of a node: memory and file always, each other one where it is used.
 *
 * An engine that is added gets an entry in `others`. What is heavy of it is loaded when it is opened.
 */
import { join } from "node:path"
import { type Live, liveOf } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import {
  damagedFolder,
  discardDamagedFiles,
  isSecondIncident,
  setAside
} from "@effectmq/storage/engines/file/recovery/DamagedFiles"
import { damagedRocksFolder, setAsideRocks } from "@effectmq/storage/engines/rocks/DamagedRocks"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Encryption from "./Encryption.js"
import * as HdfsStorage from "./HdfsStorage.js"
import * as Machine from "../Machine.js"
import * as S3Storage from "./S3Storage.js"
import type { SharedStores } from "@effectmq/cluster/sharedStores/SharedStores"
import { withSharedTier, withTier } from "./StorageTier.js"

type EngineLayer = Layer.Layer<ShardEngine, StorageError>

export const shardsDirectory = (settings: Settings): string => join(settings["data.dir"], "shards")

export const rocksDirectory = (settings: Settings): string => join(settings["data.dir"], "rocksdb")

export const damagedRaftFolder = (settings: Settings): string => join(settings["data.dir"], "raft-damaged")

export interface DamageOptions {
  /** Other nodes have all that this node stores, so damage to the file engine does not stop the start. */
  readonly isReplicated?: boolean
  /** See the option of `FileEngine`. */
  readonly segmentsCheckedAtStartMax?: number
  /**
   * Fails unless other nodes are known to have complete, undamaged replicas. RocksDB is given up only then, and so are the files that the file
   * engine has set aside in an earlier incident.
   */
  readonly requireSoundCopies?: (engine: "file" | "rocksdb", damage: StorageError) => Effect.Effect<void, StorageError>
}

/** The witnesses are in a folder of their own, so that they outlast the loss or replacement of the files that they vouch for. */
export const witnessPath = (
  settings: Settings,
  store: "shards" | "rocksdb" | "metadata" | "generations" | "tier" | "clock"
): string => join(settings["data.dir"], "witness", store)

const encrypted = (live: Live<Settings>, engine: EngineLayer | undefined) => engine && Encryption.engine(live.current, engine)

const rocksdb = (live: Live<Settings>): EngineLayer =>
  RocksEngine.layerOnDemand(
    live.map((now) => ({
      directory: rocksDirectory(now),
      witnessPath: witnessPath(now, "rocksdb"),
      syncIntervalMs: now["storage.wal.syncIntervalMs"]
    }))
  )

const moveFiles = ({ message: reason }: StorageError, move: () => Promise<void>): Effect.Effect<void, StorageError> =>
  Effect.uninterruptible(
    Effect.tryPromise({
      try: move,
      catch: (cause) =>
        cause instanceof StorageError ? cause : definiteError({ reason: "io", message: `${reason}; ${cause}`, cause })
    })
  )

/** After damage RocksDB starts empty. Each journal then finds its shards missing, and copies only those. */
const healingRocksdb = (live: Live<Settings>, { requireSoundCopies }: DamageOptions): EngineLayer =>
  Layer.catch(rocksdb(live), (damage) => {
    if (requireSoundCopies === undefined || damage.reason !== "corrupt") return Layer.effectContext(Effect.fail(damage))
    const directory = rocksDirectory(live.current)
    const givenUp = Effect.gen(function* () {
      yield* requireSoundCopies("rocksdb", damage)
      yield* moveFiles(damage, () => setAsideRocks(directory, witnessPath(live.current, "rocksdb"), damage.message))
      yield* Effect.logWarning(
        `this node copies its RocksDB shards again; the damaged files are now in ${damagedRocksFolder(directory)}`
      )
    })
    return Layer.provide(rocksdb(live), Layer.effectDiscard(givenUp))
  })

const others = (live: Live<Settings>, shared: SharedStores, options: DamageOptions): ReadonlyArray<EngineLayer> =>
  [
    encrypted(live, healingRocksdb(live, options)),
    shared.add(encrypted(live, S3Storage.layer(live.current, shared))),
    shared.add(encrypted(live, HdfsStorage.layer(live.current, shared)))
  ].filter((engine) => engine !== undefined)

const file = (live: Live<Settings>, { isReplicated, segmentsCheckedAtStartMax }: DamageOptions): EngineLayer =>
  FileEngine.layerDisk(
    live.map((now) => ({
      directory: shardsDirectory(now),
      witnessPath: witnessPath(now, "shards"),
      toleratesDamagedSegments: isReplicated,
      segmentsCheckedAtStartMax,
      scrubBytesPerSecond: now["storage.scrub.bytesPerSecond"],
      scrubIntervalMs: now["storage.scrub.intervalSeconds"] * 1000,
      syncIntervalMs: now["storage.wal.syncIntervalMs"],
      segmentBytes: now["storage.segmentBytes"]
    }))
  ).pipe(Layer.provide(Machine.disk))

/** Opens and closes the local engines of a stopped node, and so fails for all damage that its start would find. */
export const checkEngines = (settings: Settings): Effect.Effect<void, StorageError> =>
  Effect.forEach([file(liveOf(settings), {}), rocksdb(liveOf(settings))], (engine) => Effect.scoped(Layer.build(engine)), {
    discard: true
  })

const setAsideFiles = (settings: Settings, damage: StorageError, { requireSoundCopies }: DamageOptions) =>
  Effect.gen(function* () {
    const disk = yield* Disk
    const directory = shardsDirectory(settings)
    if (requireSoundCopies !== undefined && isSecondIncident(disk, directory)) {
      const message = `${damage.message}. ${damagedFolder(directory)} holds earlier damaged files, and must be deleted or moved first`
      yield* requireSoundCopies("file", definiteError({ reason: "corrupt", message }))
      yield* moveFiles(damage, () => discardDamagedFiles(disk, directory))
    }
    yield* moveFiles(damage, () =>
      setAside(disk, { directory, witnessPath: witnessPath(settings, "shards"), reason: damage.message })
    )
    yield* Effect.logWarning(`this node copies all its replicas again; any damaged files are now in ${damagedFolder(directory)}`)
  }).pipe(Layer.effectDiscard, Layer.provide(Machine.disk))

/** Damaged segments are repaired in place. After any other damage the node cannot know what it has acknowledged, so it starts empty. */
const fileWithTier = (live: Live<Settings>, options: DamageOptions): EngineLayer => {
  const { isReplicated = false } = options
  const engine = () =>
    withTier(file(live, options), live.current, shardsDirectory(live.current), witnessPath(live.current, "tier"))
  return Layer.catch(engine(), (error) =>
    isReplicated && error.reason === "corrupt"
      ? Layer.provide(engine(), setAsideFiles(live.current, error, options))
      : Layer.effectContext(Effect.fail(error))
  )
}

/** Engines of the user's own. They are encrypted like the others. */
export class ExtraEngines extends Context.Reference("@effectmq/server/ExtraEngines", {
  defaultValue: (): ReadonlyArray<EngineLayer> => []
}) {}

export const layer = (
  live: Live<Settings>,
  shared: SharedStores,
  options: DamageOptions = {}
): Layer.Layer<ShardEngines.ShardEngines, StorageError> =>
  Layer.unwrap(
    Effect.map(ExtraEngines, (extra) =>
      ShardEngines.layer({
        memory: live.map((now) => ({ bytesMax: now["storage.memory.bytesMax"] })),
        others: [
          withSharedTier(Encryption.engine(live.current, fileWithTier(live, options)), live),
          ...others(live, shared, options),
          ...extra.map((engine) => Encryption.engine(live.current, engine))
        ]
      })
    )
  )
