/**
 * The port of the key that wraps the keys of a `Keyring`. Adapters: `FileMasterKey.layer`, `VaultMasterKey.layer`.
 *
 * It is used at the start, at a rotation, and for the first read of what another node wrote to a shared store.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { StorageError } from "../StorageError.js"

export interface MasterKeyService {
  /** The result is stored beside the data. */
  wrap(key: Uint8Array): Effect.Effect<string, StorageError>
  /** Fails for what another master key wrapped. It never answers wrong bytes. */
  unwrap(wrapped: string): Effect.Effect<Uint8Array, StorageError>
  /** Whether the text has the form of this adapter. */
  recognizes(wrapped: string): boolean
}

export class MasterKey extends Context.Service<MasterKey, MasterKeyService>()("@effectmq/storage/MasterKey") {}

/** For a change of adapters: `next` wraps, and each unwraps what is in its form. */
export const succeeding = (next: MasterKeyService, former: MasterKeyService): MasterKeyService => ({
  wrap: (key) => next.wrap(key),
  unwrap: (wrapped) => Effect.suspend(() => (former.recognizes(wrapped) ? former : next).unwrap(wrapped)),
  recognizes: (wrapped) => next.recognizes(wrapped) || former.recognizes(wrapped)
})
