/**
 * How an engine reports damaged records, and how it gets them back from another replica.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"

export interface ShardDamage {
  readonly id: ShardId
  /** Names the file. */
  readonly message: string
}

export interface DamagedRange {
  readonly from: number
  readonly to: number
  /** If true, the whole range must come from one replica, which does not compact the shard while it is read. */
  readonly isCompacted: boolean
}

/** Yields the unencrypted batches of a range in order. Throws `StorageError` if it cannot supply all of them. */
export type SoundCopy = (range: DamagedRange) => AsyncIterable<Uint8Array>
