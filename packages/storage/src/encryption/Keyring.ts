/**
 * The port of a node's keys for encryption at rest. Adapter: `DiskKeyring.layer`. `EncryptedEngine` and Raft's `EncryptedRaftStore` use it.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { BackupFile } from "../ports/EngineBackup.js"
import type { KeyStore, StoredKey } from "../ports/KeyStore.js"
import type { Rewrite, Rewritten } from "../ports/Rewrite.js"
import type { StorageError } from "../StorageError.js"

/** The folder of a data directory and of a backup that holds the wrapped keys. */
export const keysFolder = "keys"

export type RewriteProgress = Pick<Rewrite, "advance" | "generation" | "isRepeated" | "plan">

/** Something that stores encrypted data. */
export interface EncryptedStore {
  readonly name: string
  /** Other nodes write to it too, so it is looked at again from time to time. */
  readonly isShared?: boolean
  /** Of a log of commands, which forgets old entries only behind a snapshot: says how one is taken. */
  useSnapshots?(takeSnapshot: Effect.Effect<unknown, { readonly message: string }>): void
  /** Brings all that it holds under the current key. */
  rewrite(progress: RewriteProgress): Effect.Effect<Rewritten, { readonly message: string }>
}

export interface KeyringService {
  /** What encrypts now. */
  current(): StoredKey & { readonly generation: number }
  /** An `Envelope` under the tenant's data key, beginning at `headroom`. It opens only with the same `context`. `memory`, of the result's size, may be used for it. */
  encrypt(tenant: string, context: Uint8Array, plain: Uint8Array, headroom?: number, memory?: Buffer): Buffer
  /** undefined if the key must be fetched first. Throws `corrupt`. With `mayOverwrite` the result may take the envelope's place. */
  decryptNow(context: Uint8Array, envelope: Uint8Array, mayOverwrite?: boolean): Buffer | undefined
  decrypt(context: Uint8Array, envelope: Uint8Array): Effect.Effect<Buffer, StorageError>
  /**
   * Keeps the current key in a store that other nodes read, and uses their keys from there. Fails if the master key does not fit those.
   * The result must have succeeded before anything is written to that store.
   */
  share(store: KeyStore): Effect.Effect<Effect.Effect<void, StorageError>, StorageError, Scope>
  /** If the generation is newer: wraps all keys anew with the master key as it is now, then encrypts with a new key. */
  rotate(generation: number): Effect.Effect<void, StorageError>
  register(store: EncryptedStore): Effect.Effect<void, never, Scope>
  stores(): ReadonlyArray<EncryptedStore>
  /** The generation of the last rewrite of a store that succeeded; 0 for none. */
  rewritten(name: string): number
  noteRewritten(name: string, generation: number): Effect.Effect<void, StorageError>
  /** It found no key, and has created its first. */
  readonly isNew: boolean
  /** Removes the key of a new keyring that has encrypted nothing, so that the next start may have another master key. It is of no use afterwards. */
  readonly discardUnused: Effect.Effect<void, StorageError>
  /** The wrapped keys, with paths below the data directory. */
  files(): ReadonlyArray<BackupFile>
}

export class Keyring extends Context.Service<Keyring, KeyringService>()("@effectmq/storage/Keyring") {}
