/**
 * A pass that replaces the stored batches of an engine while it is in use: how existing data get a new key.
 *
 * Invariants
 * - Offsets stay, and readers find either the old batch or the new one. A crash leaves each part whole, and the next pass continues.
 * - No batch that is appended after the pass has begun is stale.
 * - When it has succeeded, the engine's files and objects hold no stale batch, also none that was trimmed or removed.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"

export interface Rewrite {
  /** Of the key that it writes with. */
  readonly generation: number
  /** A pass of this generation has succeeded on this node before: only shards that came from other nodes can need it. */
  readonly isRepeated: boolean
  isStale(id: ShardId, batch: Uint8Array): boolean
  /** The batch itself if it is not stale. It pauses to leave time for clients, and rejects once the pass is stopped. */
  convert(id: ShardId, batch: Uint8Array): Promise<Uint8Array>
  /** Progress: so many more bytes are to be looked at. */
  plan(bytes: number): void
  /** Progress: so many are done. Rejects once the pass is stopped. */
  advance(bytes: number): Promise<void>
}

export interface Rewritten {
  /** What is left for the operator to do. */
  readonly note?: string | undefined
}
