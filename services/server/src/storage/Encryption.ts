/**
 * Encryption at rest as the settings say. Without a master key nothing of it is loaded, and data that are encrypted are refused.
 */
import { join, resolve } from "node:path"
import type { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Controller } from "@effectmq/metadata/Controller"
import { keyDemandOf } from "@effectmq/metadata/core/cluster/admission"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Alarms } from "@effectmq/metrics/Alarms"
import type { RaftStore, RaftStoreError } from "@effectmq/raft/RaftStore"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { Disk } from "@effectmq/storage/disk/Disk"
import { Keyring, type KeyringService, keysFolder } from "@effectmq/storage/encryption/Keyring"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Machine from "../Machine.js"

type Parts = typeof import("./EncryptionParts.js")

const parts = Machine.load(() => import("./EncryptionParts.js"))

const isOn = (settings: Settings): boolean => (settings["encryption.keyFile"] ?? settings["encryption.vault.url"]) !== undefined

/** The parts need a `Keyring` only where `keyring` provides one. */
const choose = <A, E, R>(settings: Settings, plain: Layer.Layer<A, E, R>, make: (loaded: Parts) => Layer.Layer<A, E, unknown>) =>
  isOn(settings) ? (Layer.unwrap(Effect.map(parts, make)) as Layer.Layer<A, E, R>) : plain

const noKey = (what: string) =>
  definiteError({
    reason: "unsupported",
    message: `${what} encrypted, and no master key is configured: set encryption.keyFile or encryption.vault.url`
  })

/** Fails for an encrypted data directory without a master key. It goes below all that opens the directory. */
export const guard = (settings: Settings): Layer.Layer<never, StorageError> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const [disk, dataDir] = [yield* Disk, resolve(settings["data.dir"])]
      if (isOn(settings) || !disk.list(dataDir).includes(keysFolder)) return
      const names = yield* Effect.orElseSucceed(
        Effect.try(() => disk.list(join(dataDir, keysFolder))),
        () => []
      )
      if (names.some((name) => /^[0-9a-f]{24}\.key$/.test(name))) yield* Effect.fail(noKey(`the data in ${dataDir} is`))
    })
  ).pipe(Layer.provide(Machine.disk))

export const keyring = (settings: Settings): Layer.Layer<never, StorageError> =>
  choose<never, StorageError, never>(settings, Layer.empty, (all) => all.keyring(settings))

export const engine = (settings: Settings, plain: Layer.Layer<ShardEngine, StorageError>) =>
  choose(settings, plain, (all) => all.engine(plain))

/** undefined if the node does not encrypt. It needs what `keyring` provides. */
export const currentKeyring = (settings: Settings): Effect.Effect<KeyringService | undefined> =>
  isOn(settings)
    ? (Keyring as Effect.Effect<KeyringService, never, unknown> as Effect.Effect<KeyringService>)
    : Effect.succeed(undefined)

export const raftStore = (settings: Settings, plain: Layer.Layer<RaftStore, RaftStoreError>) =>
  choose(settings, plain, (all) => all.raftStore(plain))

/** A node that was in the cluster before encryption was turned on may run without the key. */
const plainAlarm = (settings: Settings) =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const metadata = yield* Metadata
      yield* (yield* Alarms).watch({
        name: "encryption-missing",
        check: () =>
          keyDemandOf(metadata.image(), settings["node.id"]) &&
          "other nodes encrypt their data, and this node stores it in plain text: restart it with the master key"
      })
    })
  )

/** Above the metadata: encrypts their exports, tells the cluster that it is encrypted, and rotates keys. */
export const rotation = (live: Live<Settings>): Layer.Layer<never, never, Alarms | ClusterControl | Controller | Metadata> =>
  choose<never, never, ClusterControl | Metadata | Controller | Alarms>(live.current, plainAlarm(live.current), (all) =>
    all.rotation(live)
  )

/** Encrypted if the node is. It needs what `keyring` provides. */
export const writeExport = (settings: Settings, bytes: Uint8Array): Effect.Effect<Uint8Array> =>
  isOn(settings) ? (Effect.flatMap(parts, (all) => all.encryptExport(bytes)) as Effect.Effect<Buffer>) : Effect.succeed(bytes)

/** The content of exported metadata, encrypted or not. */
export const readExport = (settings: Settings, file: string, bytes: Uint8Array): Effect.Effect<Uint8Array, StorageError> =>
  Effect.gen(function* () {
    const all = yield* parts
    if (!all.isEncryptedFile(bytes)) return bytes
    if (!isOn(settings)) return yield* Effect.fail(noKey(`${file} is`))
    return yield* Effect.mapError(all.decryptExport(settings, bytes), ({ message, reason }) =>
      definiteError({ reason, message: `${file} cannot be decrypted: ${message}` })
    )
  })
