/**
 * The adapters of encryption at rest. `Encryption` loads this where a master key is configured.
 */
import type { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { StorageError } from "@effectmq/storage/StorageError"
import { join, resolve } from "node:path"
import * as EncryptedMetadata from "@effectmq/metadata/EncryptedMetadata"
import * as EncryptedRaftStore from "@effectmq/raft/stores/EncryptedRaftStore"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as DiskKeyring from "@effectmq/storage/DiskKeyring"
import * as EncryptedEngine from "@effectmq/storage/EncryptedEngine"
import { decryptFile, encryptFile } from "@effectmq/storage/encryption/EncryptedFile"
import * as FileMasterKey from "@effectmq/storage/FileMasterKey"
import { Keyring, keysFolder } from "@effectmq/storage/encryption/Keyring"
import * as KeyRotation from "@effectmq/storage/KeyRotation"
import { MasterKey, type MasterKeyService, succeeding } from "@effectmq/storage/encryption/MasterKey"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Machine from "../Machine.js"

export { isEncryptedFile } from "@effectmq/storage/encryption/EncryptedFile"

const masterKey = (settings: Settings): Effect.Effect<MasterKeyService> =>
  Effect.gen(function* () {
    const [path, url] = [settings["encryption.keyFile"], settings["encryption.vault.url"]]
    const file = path === undefined ? undefined : FileMasterKey.make({ path: resolve(path) })
    if (url === undefined) return file as MasterKeyService
    const vault = (yield* Machine.load(() => import("@effectmq/storage/VaultMasterKey"))).make({
      url,
      key: settings["encryption.vault.key"],
      mount: settings["encryption.vault.mount"],
      namespace: settings["encryption.vault.namespace"],
      token: settings["encryption.vault.token"],
      tokenFile: settings["encryption.vault.tokenFile"],
      caFile: settings["encryption.vault.caFile"]
    })
    return file === undefined ? vault : succeeding(vault, file)
  })

export const keyring = (settings: Settings): Layer.Layer<Keyring, StorageError> =>
  EncryptedMetadata.keyCheck.pipe(
    Layer.provideMerge(DiskKeyring.layerDisk({ directory: join(resolve(settings["data.dir"]), keysFolder) })),
    Layer.provide(Layer.merge(Layer.effect(MasterKey, masterKey(settings)), Machine.disk))
  )

export const engine = EncryptedEngine.layer

export const raftStore = EncryptedRaftStore.layer

export const rotation = (
  live: Live<Settings>
): Layer.Layer<ClusterControl | KeyRotation.KeyRotation, never, ClusterControl | Controller | Keyring | Metadata> =>
  Layer.provideMerge(
    KeyRotation.layer(live.map((now) => ({ generation: now["encryption.keyGeneration"] }))),
    Layer.merge(EncryptedMetadata.layer, EncryptedMetadata.announce(live.current["node.id"]))
  )

export const decryptExport = (settings: Settings, bytes: Uint8Array) =>
  Effect.flatMap(masterKey(settings), (master) => decryptFile(master, bytes))

export const encryptExport = (bytes: Uint8Array) => Effect.map(Keyring, (own) => encryptFile(own, bytes))
