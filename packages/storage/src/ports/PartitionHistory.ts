/**
 * The port that tells the histories of a partition apart. An offset names one record only together with the fork that covers it.
 * Adapter: `ShardLifecycle.layer` of the package cluster.
 */
import type { Fork, Opening } from "@effectmq/schemas/state/PartitionForks"
import type * as Effect from "effect/Effect"
import type { StorageError } from "../StorageError.js"

export interface PartitionHistory {
  /** The oldest comes first. The same array is returned until there is another fork. */
  forks(): ReadonlyArray<Fork>
  /** The end of the log when this owner opened it. No former owner has seen later offsets, unless the log was rolled back. */
  readonly openedAt: number
  /** Must succeed before an offset up to `until` is stored outside the log. If the log then loses that offset, it forks. */
  expose(until: number): Effect.Effect<void, StorageError>
  /** Records a fork at `openedAt`. It is for a caller who has found a position that the log has never reached. */
  fork(): Effect.Effect<void, StorageError>
  /** Records a private fork, with a random id unless an unused one is given. `within` is as in `Fork`. */
  forkPrivately(offset: number, within: number, id: number | undefined): Effect.Effect<Fork, StorageError>
  /** The latest openings, without a gap. Each one is durable before anything is appended. */
  openings(): ReadonlyArray<Opening>
  /** Begins that list with the present opening, unless it exists. It is durable once `expose` has succeeded. */
  recordOpenings(): Effect.Effect<void>
}
