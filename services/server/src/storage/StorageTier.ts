/**
 * The tier as the settings say: engine file as it is, or with an object store below it.
 */
import { randomId } from "@effectmq/metadata/Controller"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { sharedTierTopic } from "@effectmq/schemas/ReservedTopics"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { takeSweepRequest } from "@effectmq/storage/engines/file/recovery/DamagedFiles"
import { Disk, type DiskService } from "@effectmq/storage/disk/Disk"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as TieredEngine from "@effectmq/storage/TieredEngine"
import type { TierWriters } from "@effectmq/storage/ports/TierWriters"
import { addTierWriter } from "@effectmq/storage/tier/writerMarks"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Encryption from "./Encryption.js"
import * as HdfsStorage from "./HdfsStorage.js"
import * as Machine from "../Machine.js"
import * as S3Storage from "./S3Storage.js"

const storeOf = (settings: Settings, folder: string) => {
  const where = settings["storage.tier.store"]
  if (where === "none") return undefined
  return where === "s3" ? S3Storage.store(settings, folder) : HdfsStorage.store(settings, folder)
}

const tierOptions = (settings: Settings) => ({
  isUsual: settings["storage.tier.allTopics"],
  objectBytes: settings["storage.tier.objectBytes"],
  afterMs: settings["storage.tier.afterSeconds"] * 1000,
  localBytes: settings["storage.tier.localBytes"],
  localMs: settings["storage.tier.localSeconds"] * 1000,
  cleanIntervalMs: Math.min(10_000, settings["storage.tier.afterSeconds"] * 1000)
})

export const withTier = (
  engine: Layer.Layer<ShardEngine, StorageError>,
  settings: Settings,
  directory: string,
  writersPath: string
): Layer.Layer<ShardEngine, StorageError> => {
  const where = settings["storage.tier.store"]
  if (where === "none") {
    const message = "storage.tier.shared is true: set storage.tier.store as well"
    return settings["storage.tier.shared"]
      ? Layer.effectContext(Effect.fail(definiteError({ reason: "unsupported", message })))
      : engine
  }
  const store = storeOf(settings, `tier/node-${settings["node.id"]}`)
  if (store === undefined) {
    const missing = where === "s3" ? "storage.s3.bucket or storage.azure.container" : "storage.hdfs.url"
    return Layer.effectContext(
      Effect.fail(definiteError({ reason: "unsupported", message: `storage.tier.store is ${where}: set ${missing} as well` }))
    )
  }
  const tiered = (disk: DiskService, writers: TierWriters) =>
    TieredEngine.layer(engine, {
      writers,
      takeSweepRequest: () => takeSweepRequest(disk, directory),
      ...tierOptions(settings)
    })
  const opened = Effect.gen(function* () {
    const disk = yield* Disk
    return tiered(disk, yield* Effect.promise(() => addTierWriter(disk, writersPath, randomId().slice(0, 16), directory)))
  })
  return Layer.unwrap(opened).pipe(Layer.provide([store, Machine.disk]))
}

/**
 * A node without the tier must not have a replica of a group that shares one. As the primary it would hide the records in the tier, and
 * a topic that it created again could later get the objects of the deleted one.
 */
const refusingSharedTier = Effect.gen(function* () {
  const engine = yield* ShardEngine
  const isCatalog = ({ topic }: ShardId) => topic === sharedTierTopic
  const refuse = () => {
    const message = "a shard group of this node has its records in a shared tier: set storage.tier.store as on the other nodes"
    return Effect.fail(definiteError({ reason: "unsupported", message }))
  }
  if ((yield* engine.list).some(isCatalog)) return yield* refuse()
  return wrapEngine(engine, { open: (id, options) => (isCatalog(id) ? refuse() : engine.open(id, options)) })
})

/** `engine` is the result of `withTier`, with its encryption. Every node with a tier gets this, because its shard groups may share theirs already. */
export const withSharedTier = (
  engine: Layer.Layer<ShardEngine, StorageError>,
  live: Live<Settings>
): Layer.Layer<ShardEngine, StorageError> => {
  const settings = live.current
  const store = storeOf(settings, "tier/shared")
  if (store === undefined) return Layer.provide(Layer.effect(ShardEngine, refusingSharedTier), engine)
  const opened = Effect.gen(function* () {
    const { layer } = yield* Machine.load(() => import("@effectmq/storage/SharedTierEngine"))
    const fixed = {
      ...tierOptions(settings),
      isEnabled: settings["storage.tier.shared"],
      keyring: yield* Encryption.currentKeyring(settings)
    }
    return layer(
      engine,
      live.map((now) => ({
        ...fixed,
        scrubBytesPerSecond: now["storage.scrub.bytesPerSecond"],
        scrubIntervalMs: now["storage.scrub.intervalSeconds"] * 1000
      }))
    )
  })
  return Layer.provide(Layer.unwrap(opened), store)
}
