/**
 * A node with shard groups and a tier, on simulated time. Its disk outlives its processes.
 */
import * as MovingGroups from "@effectmq/cluster/MovingGroups"
import { register } from "@effectmq/cluster/ShardGroups"
import { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as DiskKeyring from "@effectmq/storage/DiskKeyring"
import * as EncryptedEngine from "@effectmq/storage/EncryptedEngine"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { Keyring, type KeyringService } from "@effectmq/storage/encryption/Keyring"
import { MasterKey, type MasterKeyService } from "@effectmq/storage/encryption/MasterKey"
import { ObjectStore, type ObjectStoreService } from "@effectmq/storage/ObjectStore"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as SharedTierEngine from "@effectmq/storage/SharedTierEngine"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import * as TieredEngine from "@effectmq/storage/TieredEngine"
import { addTierWriter } from "@effectmq/storage/tier/writerMarks"
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import type { SimulatedNodes } from "@effectmq/testing/network/SimulatedNodeTransport"
import { SlowDisk } from "@effectmq/testing/disk/SlowDisk"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ObjectNode, type ObjectWorld } from "../../../packages/storage/test/ObjectWorld.js"
import type { LaggingMetadata } from "../journal/LaggingMetadata.js"

export interface TierSettings extends SharedTierEngine.SharedTierOptions {
  /** The node has only a tier of its own, like the releases before the shared tier. */
  readonly isOld?: boolean
  readonly isEncrypted?: boolean
  /** The folder of the shared tier. Another folder stands for another bucket. */
  readonly folder?: string
}

export interface TierNodeParts {
  readonly objects: ObjectWorld
  readonly links: SimulatedNodes
  readonly metadata: LaggingMetadata
  readonly random: SeededRandom
}

export const passMs = 300

const usual: TierSettings = {
  isEnabled: true,
  isUsual: true,
  objectBytes: 1500,
  afterMs: 1000,
  localBytes: 1500,
  cacheBytes: 1,
  cleanIntervalMs: passMs,
  scrubBytesPerSecond: 0,
  scrubIntervalMs: 1000
}

const masterKey: MasterKeyService = {
  wrap: (key) => Effect.succeed(Buffer.from(key).toString("hex")),
  unwrap: (wrapped) => Effect.succeed(Buffer.from(wrapped, "hex")),
  recognizes: () => true
}

const inFolder = (store: ObjectStoreService, folder: string): Layer.Layer<ObjectStore> =>
  Layer.succeed(ObjectStore, {
    put: (key, bytes, condition) => store.put(folder + key, bytes, condition),
    putLarge: (key, source) => store.putLarge(folder + key, source),
    get: (key, range) => store.get(folder + key, range),
    head: (key) => store.head(folder + key),
    list: (prefix) =>
      Effect.map(store.list(folder + prefix), ({ objects }) => ({
        objects: objects.map((object) => ({ ...object, key: object.key.slice(folder.length) })),
        next: undefined
      })),
    deleteMany: (keys) => store.deleteMany(keys.map((key) => folder + key))
  })

export class TierNode {
  disk: SimulatedDisk
  /** The current process, and its client of the store. Its `engine` is the node's file engine. */
  host!: ObjectNode
  keyring: KeyringService | undefined
  /** The file engine as the protocols see it, while this node believes that it owns the group. */
  owned: { readonly engine: ShardEngineService; readonly epoch: number } | undefined

  constructor(
    readonly nodeId: number,
    public settings: TierSettings,
    private readonly parts: TierNodeParts
  ) {
    this.disk = new SimulatedDisk(parts.random.next)
  }

  async start(): Promise<void> {
    const { nodeId } = this
    const { links, objects, random } = this.parts
    const process = objects.world.process(`node ${nodeId}`)
    const host = (this.host = new ObjectNode(process))
    const { controller, metadata } = this.parts.metadata.servicesOf(process)
    const settings = { ...usual, ...this.settings }
    const store = objects.storeOf(host)
    const disk = new SlowDisk(this.disk, process, random, () => 1)
    const withDisk = Effect.provideService(Disk, disk)
    const engine = Effect.gen({ self: this }, function* () {
      disk.makeDirectory("/data")
      const writerId = String(objects.world.processes.indexOf(process)).padStart(16, "0")
      const writers = yield* Effect.promise(() => addTierWriter(disk, "/data/writers", writerId))
      const keys = DiskKeyring.make({ directory: "/data/keys" }).pipe(withDisk, Effect.provideService(MasterKey, masterKey))
      const keyring = (this.keyring = settings.isEncrypted === true ? yield* keys : undefined)
      const file = FileEngine.layerDisk({ directory: "/data", walFileBytes: 32 * 1024, segmentBytes: 2000 })
      const own = Layer.provide(TieredEngine.layer(file, { ...settings, writers }), [
        inFolder(store, `node-${nodeId}/`),
        Layer.succeed(Disk, disk)
      ])
      const local = keyring === undefined ? own : Layer.provide(EncryptedEngine.layer(own), Layer.succeed(Keyring, keyring))
      if (settings.isOld === true) return local
      return Layer.provide(SharedTierEngine.layer(local, { ...settings, keyring }), inFolder(store, settings.folder ?? "shared/"))
    })
    const fileEngine = Effect.flatMap(ShardEngines.ShardEngines, (engines) => engines.engine("file"))
    const own = (epoch: number) =>
      Effect.acquireRelease(
        Effect.map(fileEngine, (engine) => void (this.owned = { engine, epoch })),
        () => Effect.sync(() => void (this.owned = undefined))
      )
    const controlled = Effect.gen(function* () {
      host.engine = yield* fileEngine
      yield* register(({ epoch }) => own(epoch))
    })
    await process.start(
      MovingGroups.started.pipe(
        Layer.provide(Layer.effectDiscard(controlled)),
        Layer.provide(MovingGroups.layer({ nodeId, host: `host-${nodeId}`, groups: 0 })),
        Layer.provide([
          ShardEngines.layerOf([Layer.unwrap(engine)]),
          Layer.succeed(Metadata, metadata),
          Layer.succeed(Controller, controller),
          links.layer(process, nodeId, `node-${nodeId}:1`),
          PrometheusMeters.layerMemory
        ])
      )
    )
  }

  /** By default the power fails, and writes that were not synced are lost. */
  kill(unsynced: "lost" | "kept" = "lost"): void {
    this.owned = undefined
    this.host.process.kill()
    this.parts.links.died(this.host.process, "reset")
    this.disk.crash()
    this.disk = this.disk.restarted(unsynced)
  }
}
