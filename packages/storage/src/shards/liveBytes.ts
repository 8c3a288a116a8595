/**
 * The bytes of a shard that are still needed. A queue trims its consumed messages only in large steps, and they must not count against its
 * tenant's quota meanwhile.
 */
import { byShardId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import type { Shard } from "../Shard.js"

export interface ShardUser {
  liveBytes(): number
}

const usersByShard = new LargeWeakMap<Shard, WeakRef<ShardUser>>(byShardId)

export const declareLiveBytes = (shard: Shard, user: ShardUser): void => void usersByShard.set(shard, new WeakRef(user))

export const liveBytesOf = (shard: Shard): number => {
  // A file may outlive the last of its records.
  if (shard.startOffset() >= shard.endOffset()) return 0
  return usersByShard.get(shard)?.deref()?.liveBytes() ?? shard.sizeBytes()
}
