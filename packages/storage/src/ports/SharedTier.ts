/**
 * The port of a tier in which the replicas of a shard group share one copy. Adapter: `SharedTierEngine.layer`.
 * See docs/architecture/storage.md#the-shared-tier.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"

/** Tells a shard from the earlier ones of its name. */
export interface ShardIncarnation {
  /** The lineage of the group's journal; -1 for a group that is written without one. */
  readonly lineage: number
  /** The entry that created the shard; 0 if it is older than the journal. */
  readonly born: number
}

/** The oldest records of a shard, which its primary has only in the shared tier. */
export interface TieredPrefix {
  readonly endOffset: number
  readonly isEncrypted: boolean
  /** An object of the shard. A replica that finds it uses the same store. Absent if all of them are damaged. */
  readonly probe?: { readonly object: string; readonly sizeBytes: number } | undefined
}

export interface GroupTierOptions<Engine> {
  readonly groupId: number
  /** The group's namespace in the node's engine. */
  readonly engine: Engine
  /** The function returns undefined while the replica does not have the shard, or is being copied. */
  incarnationOf(id: ShardId): () => ShardIncarnation | undefined
  /** Opens the shards that the replica has and has not opened yet. */
  openAll?(): Promise<void>
}

export interface TierLeadOptions<Engine> {
  /** Writes to all replicas, and refuses writes once the epoch is over. */
  readonly engine: Engine
  /** Whether all replicas of the group are set to share their tier. */
  mayBegin(): boolean
}

export interface TierLead<Engine> {
  /** The engine through which the group is used. Its trims and removals also apply to the tier. */
  readonly engine: Engine
  /** Resolves once it writes to no shard any more. */
  close(): Promise<void>
}

export interface GroupTier<Engine> {
  /** The engine in which the replica stores its shards. They include their records in the tier. It never deletes an object. */
  readonly engine: Engine
  /** Uploads, deletes and scrubs the group's objects for one epoch in which this node is its primary. */
  lead(options: TierLeadOptions<Engine>): TierLead<Engine>
}

export interface SharedTier<Engine> {
  /** Whether the operator has asked for one copy. A group that has begun to share its tier continues without that. */
  readonly isEnabled: boolean
  /** Called once for each group. */
  ofGroup(options: GroupTierOptions<Engine>): GroupTier<Engine>
  /** Describes the damaged objects of the groups that this node leads, if there are any. */
  damage(): string | undefined
}
