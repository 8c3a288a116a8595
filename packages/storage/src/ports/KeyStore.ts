/**
 * The port of where wrapped node keys are stored: beside the data that they encrypt. A key is never removed.
 */
import type * as Effect from "effect/Effect"
import type { StorageError } from "../StorageError.js"

export interface StoredKey {
  /** 24 hex digits. The first 8 are its generation. */
  readonly id: string
  /** As the master key wrapped it. */
  readonly wrapped: string
}

export interface KeyStore {
  readonly list: Effect.Effect<ReadonlyArray<StoredKey>, StorageError>
  /** Atomic and durable. It replaces the key of that id. */
  put(key: StoredKey): Effect.Effect<void, StorageError>
}
