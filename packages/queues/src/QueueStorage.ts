/**
 * Where a queue keeps its messages: one store for each priority in use.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { LaneStore, LaneStoreOwner } from "./LaneStore.js"

export interface StoredLane {
  readonly store: LaneStore
  /** Where the unsettled messages begin, how many they are, and the bytes of their bodies. */
  readonly fromOffset: number
  readonly count: number
  readonly bytes: number
}

export interface QueueStorage {
  /** With the queue's name, these two tell it from the other queues of its shard group. */
  readonly tenant?: string
  readonly queueId?: string | undefined
  /** Those of which something is stored. */
  readonly priorities: ReadonlyArray<number>
  /** undefined: messages are kept in memory alone. */
  lane(priority: number, owner: LaneStoreOwner): StoredLane | undefined
  /** Calls back when a restart would know everything that was settled before, or false where the disk fails. */
  whenSettled(callback: (isDurable: boolean) => void): void
  /** Forgets everything. */
  readonly remove: Effect.Effect<void, StorageError>
}

/** For queues that live in memory alone. */
export const noStorage: QueueStorage = {
  priorities: [],
  lane: () => undefined,
  whenSettled: (callback) => queueMicrotask(() => callback(true)),
  remove: Effect.void
}
