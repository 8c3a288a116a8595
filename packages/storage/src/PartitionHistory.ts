/**
 * The port that tells the histories of a partition apart. An offset names one record only together with the fork that covers it.
 * Adapter: `ShardLifecycle.layer` of the package cluster.
 */
import type { Fork } from "@effectmq/schemas/state/PartitionForks"
import type * as Effect from "effect/Effect"
import type { StorageError } from "./StorageError.js"

export interface PartitionHistory {
  /** The oldest comes first. The same array is returned until there is another fork. */
  forks(): ReadonlyArray<Fork>
  /** The end of the log when this owner opened it. No former owner has seen later offsets, unless the log was rolled back. */
  readonly openedAt: number
  /** Must succeed before an offset up to `until` is stored outside the log. If the log then loses that offset, it forks. */
  expose(until: number): Effect.Effect<void, StorageError>
  /** Records a fork at `openedAt`. It is for a caller who has found a position that the log has never reached. */
  fork(): Effect.Effect<void, StorageError>
  /**
   * For the run of a connector whose target stores a position: the end of the log at the first opening since its last `checkTarget`.
   * It survives restarts. Undefined if no check is due.
   */
  uncheckedFrom?(run: string): number | undefined
  /** Forks at `uncheckedFrom` if the target's position is beyond it. The connector must not send records before this check. */
  checkTarget?(run: string, position: number): Effect.Effect<void, StorageError>
}
